package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// Modes of the files.
const (
	secretMode fs.FileMode = 0o600
	groupMode  fs.FileMode = 0o640
	publicMode fs.FileMode = 0o644
	folderMode fs.FileMode = 0o700
)

// change writes several files, and never overwrites one. After the first error it does nothing, and finish undoes the earlier steps.
type change struct {
	undo []func() error
	err  error
}

// fail records the result of a step that the caller has taken.
func (c *change) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

func (c *change) makeFolder(path string) {
	if _, err := os.Stat(path); c.err != nil || err == nil {
		return
	}
	if parent := filepath.Dir(path); parent != path {
		c.makeFolder(parent)
	}
	if c.err != nil {
		return
	}
	if c.err = platform.MkdirPrivate(path, folderMode); c.err == nil {
		c.undo = append(c.undo, func() error { return os.Remove(path) })
	}
}

func (c *change) createFile(path string, content []byte, mode fs.FileMode) {
	if c.makeFolder(filepath.Dir(path)); c.err != nil {
		return
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		err = fmt.Errorf("%s already exists; move it away, or choose another directory", path)
	}
	if c.err = err; err != nil {
		return
	}
	c.undo = append(c.undo, func() error { return os.Remove(path) })
	_, err = f.Write(content)
	c.err = errors.Join(err, f.Sync(), f.Close())
}

// moveFile moves a file to a path that must be free. It does nothing if the file does not exist.
func (c *change) moveFile(from, to string) {
	if !exists(from) {
		return
	}
	if c.makeFolder(filepath.Dir(to)); c.err != nil {
		return
	}
	if exists(to) {
		c.err = fmt.Errorf("%s already exists", to)
		return
	}
	if c.err = os.Rename(from, to); c.err == nil {
		c.undo = append(c.undo, func() error { return os.Rename(to, from) })
	}
}

// shareFile lets a group read a file that this change has created.
func (c *change) shareFile(path string, group int) {
	if c.err == nil {
		c.err = os.Chown(path, -1, group)
	}
	if c.err == nil {
		c.err = os.Chmod(path, groupMode)
	}
}

func (c *change) finish() error {
	if c.err == nil {
		return nil
	}
	errs := []error{c.err}
	for _, undo := range slices.Backward(c.undo) {
		errs = append(errs, undo())
	}
	return errors.Join(errs...)
}

// exists is also true for a path that cannot be examined, so that the next use of the path reports the error.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// chooseArchive returns an unused path in dir for a folder of replaced files.
func chooseArchive(dir string) string {
	base := filepath.Join(dir, "previous-"+time.Now().UTC().Format(time.DateOnly))
	path := base
	for n := 2; ; n++ {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s.%d", base, n)
	}
}
