// Package stopmark manages an empty file next to the admin socket, which a broker creates when it is told to stop.
// A missing socket alone does not show that a broker has stopped: the path may be wrong, or the broker may be starting.
package stopmark

import (
	"errors"
	"io/fs"
	"os"
)

func pathOf(socket string) string { return socket + ".stopped" }

// Set creates or deletes the mark for the broker that serves socket.
func Set(socket string, isStopped bool) error {
	if err := os.Remove(pathOf(socket)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !isStopped {
		return nil
	}
	file, err := os.OpenFile(pathOf(socket), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) // O_EXCL follows no symbolic link
	if err != nil {
		return err
	}
	return file.Close()
}

// Exists reports whether the broker that served socket was told to stop and has not been started since.
func Exists(socket string) bool {
	_, err := os.Lstat(pathOf(socket))
	return err == nil
}
