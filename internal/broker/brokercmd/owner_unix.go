//go:build unix

package brokercmd

import (
	"fmt"
	"io/fs"
	"os"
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
