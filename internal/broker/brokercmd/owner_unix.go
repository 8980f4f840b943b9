//go:build unix

package brokercmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// keepOwner gives a new file the owner of the one that it replaces.
func keepOwner(path, _ string, former fs.FileInfo) error {
	st, ok := former.Sys().(*syscall.Stat_t)
	if !ok || int(st.Uid) == os.Geteuid() && int(st.Gid) == os.Getegid() {
		return nil
	}
	if err := os.Chown(path, int(st.Uid), int(st.Gid)); err != nil {
		return fmt.Errorf("cannot keep the file's owner (user %d, group %d): %w; run this command as that user or as root", st.Uid, st.Gid, err)
	}
	return nil
}

// explainDeniedPath adds advice to the error of a broker that may not use one of its directories. That is the usual result of
// mounting a directory of the host in a container, whose user the operator may not know.
func explainDeniedPath(err error, dirs ...string) error {
	denied, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(denied, fs.ErrPermission) {
		return err
	}
	for _, dir := range dirs {
		if inside, relErr := filepath.Rel(dir, denied.Path); relErr == nil && filepath.IsLocal(inside) {
			return fmt.Errorf("%w; the broker runs as user %d, who must be able to write to %s and its files: "+
				"run the broker as their owner, or change the owner with chown (for a container, on the host)", err, os.Geteuid(), dir)
		}
	}
	return err
}
