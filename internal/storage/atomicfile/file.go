// Package atomicfile writes small files safely. After a crash, a file contains either its old or its new content,
// and a new directory contains its files. The caller supplies the file system, so tests can simulate a power
// failure.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Read returns the content of a file. The error of one that is not there is
// fs.ErrNotExist.
func Read(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

// Replace gives a file new content. When it returns, that is on the disk; a
// crash before leaves the old content.
func Replace(fsys vfs.FS, path string, content []byte) error {
	tmp := path + ".new"
	f, err := fsys.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.Write(content); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(tmp, path); err != nil {
		return err
	}
	return SyncDir(fsys, fsys.PathDir(path))
}

// Exists reports whether there is something at path.
func Exists(fsys vfs.FS, path string) bool {
	_, err := fsys.Stat(path)
	return err == nil
}

// SyncDir brings the names in a directory to the disk, where the system can.
func SyncDir(fsys vfs.FS, dir string) error {
	d, err := fsys.OpenDir(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrInvalid) || errors.Is(err, fs.ErrPermission) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// MkdirAll creates a directory with its parents, and syncs the names of all new ones: a synced file
// is lost if the name of its directory is.
func MkdirAll(fsys vfs.FS, dir string, mode os.FileMode) error {
	var made []string
	for at := dir; !Exists(fsys, at); {
		parent := fsys.PathDir(at)
		if parent == at {
			break
		}
		made, at = append(made, parent), parent
	}
	if err := fsys.MkdirAll(dir, mode); err != nil {
		return fmt.Errorf("creating directory %s: %w", dir, err)
	}
	for _, parent := range made {
		if err := SyncDir(fsys, parent); err != nil {
			return fmt.Errorf("creating directory %s: %w", dir, err)
		}
	}
	return nil
}
