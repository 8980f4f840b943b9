//go:build !windows

package admin

import (
	"fmt"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"

	"google.golang.org/grpc/credentials"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// SocketTransport identifies callers on a unix socket by the credentials of their process. Root, the
// user of the broker, and members of group ("" for none) are admins. All others have no role.
func SocketTransport(group string) (credentials.TransportCredentials, error) {
	gid := -1
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			return nil, fmt.Errorf("admin group %q: %w", group, err)
		}
		if gid, err = strconv.Atoi(g.Gid); err != nil {
			return nil, fmt.Errorf("admin group %q: %w", group, err)
		}
	}
	own := os.Getuid()
	return handshake{proto: "unix", server: func(c net.Conn) (net.Conn, Identity, error) {
		uid, gids, err := peerCredentials(unwrapConn(c))
		if err != nil {
			return nil, Identity{}, fmt.Errorf("reading peer credentials: %w", err)
		}
		return c, unixIdentity(uid, gids, own, gid), nil
	}}, nil
}

// unixIdentity decides on a uid and its groups.
func unixIdentity(uid int, gids []int, own, group int) Identity {
	id := Identity{Name: "uid " + strconv.Itoa(uid), IsOnSocket: true}
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		id.Name += " (" + u.Username + ")"
	}
	if uid == 0 || uid == own || group >= 0 && inGroup(uid, gids, group) {
		id.Role = pb.Role_ROLE_ADMIN
	}
	return id
}

// inGroup asks the user database too: the kernel reports the primary group
// only.
func inGroup(uid int, gids []int, group int) bool {
	if slices.Contains(gids, group) {
		return true
	}
	u, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return false
	}
	ids, err := u.GroupIds()
	if err != nil {
		return false
	}
	for _, g := range ids {
		if g == strconv.Itoa(group) {
			return true
		}
	}
	return false
}
