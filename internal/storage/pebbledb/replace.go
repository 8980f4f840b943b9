package pebbledb

import (
	"cmp"
	"errors"
	"os"
	"regexp"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/journal"
)

// databaseFile matches the names of the files of a database. Its directory may have other entries.
var databaseFile = regexp.MustCompile(`^(\d+\.(sst|blob|log)|(MANIFEST|OPTIONS)-\d+|marker\..+|` + journal.FilePrefix + `.+)$`)

// Replace moves the database in the directory from to dir, in place of the one there. It does nothing if from does not exist.
// After a crash or an error it has to be called again before dir is opened.
func Replace(fs vfs.FS, dir, from string) error {
	moving := from + ".moving" // the name shows that the files in dir are new ones
	_, err := fs.Stat(from)
	if err == nil {
		err = Remove(fs, dir)
		if err == nil {
			err = fs.Rename(from, moving)
		}
	} else if errors.Is(err, os.ErrNotExist) {
		if _, err = fs.Stat(moving); errors.Is(err, os.ErrNotExist) {
			return nil
		}
	}
	if err != nil {
		return err
	}
	if err := atomicfile.SyncDir(fs, fs.PathDir(from)); err != nil {
		return err
	}
	err = changeFiles(fs, moving, func(name string) error {
		return cmp.Or(fs.Rename(fs.PathJoin(moving, name), fs.PathJoin(dir, name)), atomicfile.SyncDir(fs, dir))
	})
	if err != nil {
		return err
	}
	return cmp.Or(fs.RemoveAll(moving), atomicfile.SyncDir(fs, fs.PathDir(from)))
}

// changeFiles calls change with the name of each file of the database in dir, and then syncs dir.
func changeFiles(fs vfs.FS, dir string, change func(name string) error) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if databaseFile.MatchString(name) {
			if err := change(name); err != nil {
				return err
			}
		}
	}
	return atomicfile.SyncDir(fs, dir)
}

// MoveOut moves the database in dir to the directory to, which must not exist. After a crash or an error, FinishMoveOut
// has to be called before dir is opened.
func MoveOut(fs vfs.FS, dir, to string) error {
	if err := atomicfile.MkdirAll(fs, to+".moving", 0o750); err != nil {
		return err
	}
	return FinishMoveOut(fs, dir, to)
}

// FinishMoveOut completes an interrupted MoveOut. It does nothing if there was none.
func FinishMoveOut(fs vfs.FS, dir, to string) error {
	moving := to + ".moving"
	if _, err := fs.Stat(moving); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	err := changeFiles(fs, dir, func(name string) error {
		return cmp.Or(fs.Rename(fs.PathJoin(dir, name), fs.PathJoin(moving, name)), atomicfile.SyncDir(fs, moving))
	})
	if err != nil {
		return err
	}
	return cmp.Or(fs.Rename(moving, to), atomicfile.SyncDir(fs, fs.PathDir(to)))
}

// Remove deletes the database in dir.
func Remove(fs vfs.FS, dir string) error {
	return changeFiles(fs, dir, func(name string) error { return fs.Remove(fs.PathJoin(dir, name)) })
}
