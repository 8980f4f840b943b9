package admin

import (
	"bufio"
	"net"

	"google.golang.org/grpc/credentials"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/namedpipe"
)

// SocketTransport identifies callers on a named pipe by their Windows account. All of them are admins, because Windows has checked
// the access list of the pipe, which includes the group.
func SocketTransport(string) (credentials.TransportCredentials, error) {
	return handshake{proto: "pipe", server: func(c net.Conn) (net.Conn, Identity, error) {
		conn := peekedConn{Conn: c, reader: bufio.NewReader(c)}
		if _, err := conn.reader.Peek(1); err != nil { // in HTTP/2 the client speaks first, and gRPC put a deadline on c
			return nil, Identity{}, err
		}
		name, err := namedpipe.IdentifyClient(unwrapConn(c))
		if err != nil {
			return nil, Identity{}, err
		}
		return conn, Identity{Name: name, Role: pb.Role_ROLE_ADMIN, IsOnSocket: true}, nil
	}}, nil
}

// peekedConn is a connection whose first bytes are already in a buffer.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }
