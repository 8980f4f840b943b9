// Package platform hides the differences between Unix and Windows: the places of an installed broker's files, files that other
// users cannot read, the errors of sockets, and the registration as a service.
package platform

import (
	"errors"
	"io/fs"
	"os"
)

// UnixDataDir is the data directory on Unix. Releases before 0.5.0 used it on Windows too.
const UnixDataDir = "/var/lib/mqadmin"

// ServiceName is the name of the broker among the services and in the event log of Windows.
const ServiceName = "mqadmin"

// ErrNoService means that there is no such service.
var ErrNoService = errors.New("the service " + ServiceName + " is not installed")

// Service describes how Windows runs the broker as a service. Any user may read that.
type Service struct {
	// Args are the arguments, without the program.
	Args []string
	// Account is a name such as LocalSystem or NT SERVICE\mqadmin.
	Account string
}

func stopMarkPath(socket string) string { return socket + ".stopped" }

// SetStopMark creates or deletes the stop mark of the broker that serves socket: an empty file next to that admin socket.
// A missing socket alone does not show that a broker has stopped: the path may be wrong, or the broker may be starting.
func SetStopMark(socket string, isStopped bool) error {
	if err := os.Remove(stopMarkPath(socket)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !isStopped {
		return nil
	}
	file, err := os.OpenFile(stopMarkPath(socket), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) // O_EXCL follows no symbolic link
	if err != nil {
		return err
	}
	return file.Close()
}

// HasStopMark reports whether the broker that served socket was told to stop and has not been started since.
func HasStopMark(socket string) bool {
	_, err := os.Lstat(stopMarkPath(socket))
	return err == nil
}
