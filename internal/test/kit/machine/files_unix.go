//go:build unix

package machine

import (
	"errors"
	"os"
	"syscall"
)

// prepareFiles ignores TMPDIR, because the path of a socket has at most 103 bytes, and t.TempDir alone adds up to 80.
func prepareFiles() error {
	syscall.Umask(0o022)
	return errors.Join(os.Setenv("TMPDIR", "/tmp"), os.Unsetenv("GOTMPDIR"))
}
