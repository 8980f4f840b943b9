//go:build !windows

package platform

import "runtime"

// ConfigFile returns the file that the broker reads without --config.
func ConfigFile() string { return "/etc/mqadmin/broker.conf" }

// DataDir returns the directory for metadata and messages.
func DataDir() string { return UnixDataDir }

// LogDir returns the directory for log files.
func LogDir() string { return "/var/log/mqadmin" }

// RunDir returns the directory for the admin socket and the pid file.
func RunDir() string {
	if runtime.GOOS == "darwin" { // macOS has no /run, and its root directory is read-only
		return "/var/run/mqadmin"
	}
	return "/run/mqadmin"
}
