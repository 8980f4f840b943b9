// Package quarantine keeps damaged directories after their repair, so that an operator can examine them.
package quarantine

import (
	"errors"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// Name is the name of the directory with the damaged files.
const Name = "damaged"

// Keep moves the directory path to the subdirectory Name of parent, which must be on the same file system. Its new name consists
// of the time and label. Keep then deletes the files that exceed maxBytes, beginning with the oldest directories.
func Keep(fs vfs.FS, parent, path, label string, maxBytes int64) error {
	dir := fs.PathJoin(parent, Name)
	if err := atomicfile.MkdirAll(fs, dir, 0o700); err != nil {
		return err
	}
	target := fs.PathJoin(dir, time.Now().UTC().Format("20060102T150405Z")+"-"+label)
	for atomicfile.Exists(fs, target) {
		target += "+"
	}
	if err := fs.Rename(path, target); err != nil {
		return err
	}
	if err := errors.Join(atomicfile.SyncDir(fs, dir), atomicfile.SyncDir(fs, fs.PathDir(path))); err != nil {
		return err
	}
	trimDirectory(fs, dir, &maxBytes)
	return nil
}

// trimDirectory deletes the files that do not fit into room, and reports whether any is left. It ignores errors, because the
// files only take space.
func trimDirectory(fs vfs.FS, dir string, room *int64) (hasFiles bool) {
	names, _ := fs.List(dir)
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		path := fs.PathJoin(dir, name)
		switch info, err := fs.Stat(path); {
		case err != nil, info.IsDir() && trimDirectory(fs, path, room):
			hasFiles = true
		case !info.IsDir() && max(info.Size(), 1) <= *room:
			*room -= max(info.Size(), 1)
			hasFiles = true
		default:
			_ = fs.Remove(path)
		}
	}
	return hasFiles
}
