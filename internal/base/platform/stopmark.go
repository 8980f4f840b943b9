package platform

import (
	"errors"
	"io/fs"
	"os"
)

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
