//go:build !windows

package platform

import (
	"io/fs"
	"os"
	"runtime"
	"syscall"
)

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

// The errors of sockets. Package syscall has constants such as ECONNREFUSED on Windows too, but Windows never returns them.
const (
	ErrRefused          = syscall.ECONNREFUSED
	ErrReset            = syscall.ECONNRESET
	ErrAddressInUse     = syscall.EADDRINUSE
	ErrAddressNotOnHost = syscall.EADDRNOTAVAIL
	ErrMessageTooLong   = syscall.EMSGSIZE
)

// MkdirPrivate creates a directory that other users cannot read, if mode says so. On Unix it is os.Mkdir.
func MkdirPrivate(path string, mode fs.FileMode) error { return os.Mkdir(path, mode) }

// CreatePrivateTemp creates a file that other users cannot read. On Unix it is os.CreateTemp, which uses the mode 0600.
func CreatePrivateTemp(dir, pattern string) (*os.File, error) { return os.CreateTemp(dir, pattern) }

// QueryService returns ErrNoService, because this system is not Windows.
func QueryService() (Service, error) { return Service{}, ErrNoService }
