//go:build !windows

package sysdir

import "runtime"

// ConfigFile returns the file that the broker reads without --config.
func ConfigFile() string { return "/etc/mqadmin/broker.conf" }

// Data returns the directory for metadata and messages.
func Data() string { return UnixData }

// Log returns the directory for log files.
func Log() string { return "/var/log/mqadmin" }

// Run returns the directory for the admin socket and the pid file.
func Run() string {
	if runtime.GOOS == "darwin" { // macOS has no /run, and its root directory is read-only
		return "/var/run/mqadmin"
	}
	return "/run/mqadmin"
}
