// Package rundir names the directory in which the broker and mqadmin expect the socket of an installed broker.
package rundir

import "runtime"

// Default returns the directory for this operating system.
func Default() string {
	if runtime.GOOS == "darwin" { // macOS has no /run, and its root directory is read-only
		return "/var/run/mqadmin"
	}
	return "/run/mqadmin"
}
