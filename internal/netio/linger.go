package netio

import (
	"io"
	"net"
)

// Linger lets the other side read the last data before a connection is closed. Closing a socket with unread bytes would
// reset it. Linger discards up to limit bytes, until the other side closes the connection or the read deadline passes.
func Linger(c net.Conn, limit int64) {
	if w, ok := c.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		_, _ = io.CopyN(io.Discard, c, limit)
	}
}
