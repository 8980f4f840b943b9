// Package faultfs lets tests intercept each file system operation, for example to make it fail.
package faultfs

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// Wrap calls before in front of each operation, which fails with its error.
func Wrap(fs vfs.FS, before func(errorfs.Op) error) vfs.FS {
	return faulty{errorfs.Wrap(fs, errorfs.InjectorFunc(before))}
}

type faulty struct{ vfs.FS }

// ReuseForWrite implements vfs.FS. That of errorfs returns a file without faults, and
// Pebble writes most of its logs into files that it uses again.
func (f faulty) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Rename(oldname, newname); err != nil {
		return nil, err
	}
	return f.OpenReadWrite(newname, c)
}

// Unwrap returns the file system below.
func (f faulty) Unwrap() vfs.FS { return f.FS }
