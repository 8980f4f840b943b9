//go:build !windows

package platform

import (
	"io/fs"
	"os"
)

// MkdirPrivate creates a directory that other users cannot read, if mode says so. On Unix it is os.Mkdir.
func MkdirPrivate(path string, mode fs.FileMode) error { return os.Mkdir(path, mode) }

// CreatePrivateTemp creates a file that other users cannot read. On Unix it is os.CreateTemp, which uses the mode 0600.
func CreatePrivateTemp(dir, pattern string) (*os.File, error) { return os.CreateTemp(dir, pattern) }
