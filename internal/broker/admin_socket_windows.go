package broker

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/namedpipe"
)

func checkAdminSocket(path string) error {
	if strings.HasPrefix(strings.ToLower(filepath.FromSlash(path)), `\\.\pipe\`) {
		return fmt.Errorf("admin.socket = %s cannot be used: the broker chooses the name of its pipe; "+
			"set the path of a file, to which it writes that name", path)
	}
	return nil
}

// listenAdmin opens a named pipe for administrators, this account and a group.
func listenAdmin(path, group string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("creating the run directory: %w", err)
	}
	ln, err := namedpipe.Listen(path, group)
	if errors.Is(err, namedpipe.ErrInUse) {
		return nil, errSocketInUse(path)
	} else if err != nil {
		return nil, fmt.Errorf("opening the named pipe for admin.socket %s: %w", path, err)
	}
	return ln, nil
}
