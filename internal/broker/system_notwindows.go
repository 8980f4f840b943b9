//go:build !windows

package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

func checkAdminSocket(path string) error {
	return checkSocketPath("admin.socket", path, "run_dir or admin.socket")
}

// listenAdmin opens a unix socket for the owner and a group, by default that of
// the process. It deletes a socket that is left at the path, unless another
// broker still answers on it.
func listenAdmin(path, group string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("creating the run directory: %w", err)
	}
	if c, err := net.DialTimeout("unix", path, time.Second); err == nil {
		c.Close()
		return nil, errSocketInUse(path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("could not remove the stale admin socket: %w", err)
	}
	ln, err := net.Listen("unix", path)
	if err != nil {
		return nil, bindError("admin.socket", path, err)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		ln.Close()
		return nil, fmt.Errorf("could not set the mode of %s: %w", path, err)
	}
	if err := giveTo(path, group); err != nil {
		ln.Close()
		return nil, err
	}
	return ln, nil
}

// giveTo changes the group of a file, if one is named.
func giveTo(path, group string) error {
	if group == "" {
		return nil
	}
	g, err := user.LookupGroup(group)
	if err != nil {
		return fmt.Errorf("admin.socket.group: %w", err)
	}
	gid, err := strconv.Atoi(g.Gid)
	if err != nil {
		return fmt.Errorf("admin.socket.group: %w", err)
	}
	if err := os.Chown(path, -1, gid); err != nil {
		return fmt.Errorf("admin.socket.group: assigning %s to the group %s: %w; the broker's user must be a member of that group (with systemd: "+
			"SupplementaryGroups=)", path, group, err)
	}
	return nil
}

func systemDisk() meta.Disk { return meta.SystemDisk() }

// localSyslogs are where the daemon of this machine listens.
var localSyslogs = []string{"/dev/log", "/var/run/syslog", "/var/run/log"}

func dialLocalSyslog(ctx context.Context) (net.Conn, error) {
	var first error
	for _, path := range localSyslogs {
		c, err := (&net.Dialer{}).DialContext(ctx, "unixgram", path)
		if err == nil {
			return c, nil
		}
		if first == nil {
			first = err
		}
	}
	return nil, first
}
