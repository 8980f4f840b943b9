package embeddedtest

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// This file keeps the files of a node as they are at its crash. The node cannot be killed, and writes more while it ends.

// freezableDisk can hold back all new file operations of a node.
type freezableDisk struct{ gate sync.RWMutex }

type gatedDisk struct {
	meta.Disk
	fs vfs.FS
}

func (d gatedDisk) FS() vfs.FS { return d.fs }

func (d *freezableDisk) wrap(disk meta.Disk) meta.Disk {
	return gatedDisk{disk, faultfs.Wrap(disk.FS(), func(errorfs.Op) error {
		d.gate.RLock()
		defer d.gate.RUnlock()
		return nil
	})}
}

func (d *freezableDisk) freeze() (thaw func()) {
	d.gate.Lock()
	return d.gate.Unlock
}

// copyStableDir copies a frozen directory. It repeats the copy if an operation that had already begun changes a file meanwhile.
func copyStableDir(to, from string) error {
	const attempts = 100
	var err error
	for range attempts {
		before := measureFiles(from)
		if err = errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from))); err == nil && maps.Equal(before, measureFiles(from)) {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("could not copy %s in %d attempts", from, attempts), err)
}

type fileState struct{ size, changedAt int64 }

func measureFiles(dir string) map[string]fileState {
	files := map[string]fileState{}
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // a file that vanishes is a difference
		if info, err := os.Lstat(path); err == nil {
			files[path] = fileState{info.Size(), info.ModTime().UnixNano()}
		}
		return nil
	})
	return files
}

func replaceDir(dir, with string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.Rename(with, dir)
}
