//go:build !windows

package private

import (
	"io/fs"
	"os"
)

// Mkdir is os.Mkdir.
func Mkdir(path string, mode fs.FileMode) error { return os.Mkdir(path, mode) }

// CreateTemp is os.CreateTemp, which uses the mode 0600.
func CreateTemp(dir, pattern string) (*os.File, error) { return os.CreateTemp(dir, pattern) }
