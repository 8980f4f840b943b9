package session

import (
	"net"
	"time"
)

// maxRefusedConnect limits the size of a CONNECT that is refused because of max_connections, in
// bytes.
const maxRefusedConnect = 16 << 10

// RefuseConnect refuses a client because its listener has reached max_connections: CONNECT is answered with
// code 3, server unavailable (MQTT 5: 0x9F, connection rate exceeded). If the first packet
// is not a valid CONNECT, RefuseConnect returns false; another packet gets no answer [MQTT-3.1.0-1]. The
// caller sets a deadline and closes nc.
func (m *Manager) RefuseConnect(nc net.Conn, l *ListenerInfo) bool {
	l.isFull = true
	c := newConn(m, borrowedConn{nc}, l, nil)
	c.dec.MaxSize = maxRefusedConnect
	c.in.Init(refusedConn{c}, &c.Writer, &m.group)
	c.in.Run()
	<-c.Finished()
	return c.out.closeReason.cause == noRoom
}

// refusedConn is a connection that the Manager does not know.
type refusedConn struct{ *conn }

// OnEnd implements netio.Handler.
func (c refusedConn) OnEnd(err error) { c.onReadError(err) }

// borrowedConn is a connection that another package closes, after a deadline of its own.
type borrowedConn struct{ net.Conn }

func (borrowedConn) Close() error                     { return nil }
func (borrowedConn) SetReadDeadline(time.Time) error  { return nil }
func (borrowedConn) SetWriteDeadline(time.Time) error { return nil }
