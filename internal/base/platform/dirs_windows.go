package platform

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// ConfigFile returns the file that the broker reads without --config. It is not in ProgramData, where any user could create it.
func ConfigFile() string {
	return filepath.Join(findFolder(windows.FOLDERID_ProgramFiles, `C:\Program Files`), "mqadmin", "broker.conf")
}

// DataDir returns the directory for metadata and messages.
func DataDir() string { return joinProgramData("data") }

// LogDir returns the directory for log files.
func LogDir() string { return joinProgramData("log") }

// RunDir returns the directory for the admin socket and the pid file.
func RunDir() string { return joinProgramData("run") }

func joinProgramData(name string) string {
	return filepath.Join(findFolder(windows.FOLDERID_ProgramData, `C:\ProgramData`), "mqadmin", name)
}

// findFolder does not read the environment, which can differ between the service and a console.
func findFolder(id *windows.KNOWNFOLDERID, usual string) string {
	path, err := windows.KnownFolderPath(id, windows.KF_FLAG_DEFAULT)
	if err != nil {
		return usual
	}
	return path
}
