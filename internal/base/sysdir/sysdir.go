// Package sysdir names the places in which the broker and mqadmin expect the files of an installed broker.
package sysdir

import (
	"cmp"
	"os"
	"path/filepath"
	"runtime"
)

const isWindows = runtime.GOOS == "windows"

// UnixData is the data directory on Unix. Releases before 0.5.0 used it on Windows too.
const UnixData = "/var/lib/mqadmin"

// ConfigFile returns the file that the broker reads without --config.
func ConfigFile() string {
	if isWindows { // not in ProgramData, where any user could create the file
		return filepath.Join(cmp.Or(os.Getenv("ProgramFiles"), `C:\Program Files`), "mqadmin", "broker.conf")
	}
	return "/etc/mqadmin/broker.conf"
}

// Data returns the directory for metadata and messages.
func Data() string {
	if isWindows {
		return joinProgramData("data")
	}
	return UnixData
}

// Log returns the directory for log files.
func Log() string {
	if isWindows {
		return joinProgramData("log")
	}
	return "/var/log/mqadmin"
}

// Run returns the directory for the admin socket and the pid file.
func Run() string {
	switch runtime.GOOS {
	case "windows":
		return joinProgramData("run")
	case "darwin": // macOS has no /run, and its root directory is read-only
		return "/var/run/mqadmin"
	}
	return "/run/mqadmin"
}

func joinProgramData(name string) string {
	return filepath.Join(cmp.Or(os.Getenv("ProgramData"), `C:\ProgramData`), "mqadmin", name)
}
