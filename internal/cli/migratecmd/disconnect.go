package migratecmd

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// VerneMQ gives the whole queue to the process of the connection. If that process fails to write, it ends without returning the
// messages. So the socket must stay open until VerneMQ has stopped writing, however the command ends.

// lastingConn is a connection that outlasts a kill of this process.
type lastingConn struct {
	net.Conn
	release func()
}

// Close also ends the process that holds the socket.
func (c lastingConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// withLastingSockets returns the same broker, with connections that another process keeps open from before their CONNECT.
func (s *source) withLastingSockets(onFailure func(error)) *source {
	other := *s
	other.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		nc, err := s.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if release, err := holdSocket(nc); err == nil {
			nc = lastingConn{nc, sync.OnceFunc(release)}
		} else {
			onFailure(err)
		}
		return nc, nil
	}
	return &other
}

// sendDisconnect makes the old broker close the connection.
func (c *client) sendDisconnect() {
	c.SetDeadline(time.Now().Add(dialTimeout))
	_ = c.Send(&packet.Disconnect{}) // the connection may have ended
}

// awaitClose discards packets, which stay unacknowledged, until the old broker has closed the connection.
func (c *client) awaitClose() {
	c.SetReadDeadline(time.Now().Add(patience))
	_, _ = io.Copy(io.Discard, c.Conn) // a reset is as good as an orderly end
}
