package listener

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/mqadmin/mqadmin/internal/netio"
)

// refusalTime limits the time for reading, answering and closing a refused connection.
const refusalTime = time.Second

// maxRefusedRequest limits the bytes that are read of a refused HTTP request, and behind the first
// packet of a refused client.
const maxRefusedRequest = 16 << 10

// firstBytes limits the bytes that are read of a connection that is refused at once.
const firstBytes = 4 << 10

// errNoRoom is the reason that the log names with the address of a client that is
// refused before its CONNECT has come.
var errNoRoom = errors.New("the listener has reached max_connections")

// busy answers an HTTP request beyond max_connections.
const busy = "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 10\r\nContent-Length: 0\r\n\r\n"

// Refused clients whose CONNECT follows a handshake are named in the log and answered only for the
// first ones of a listener in each identifyPeriod.
const (
	maxIdentified  = 10
	identifyPeriod = time.Second
)

// turnAway ends a connection for which there is no room. The client gets an answer if that is
// cheap: on plain listeners, and without a free slot for waiting only if its packet has arrived. It
// returns the connection if net/http has to serve it until the client is known.
func (e *entry) turnAway(c net.Conn) net.Conn {
	if !e.identifies() {
		e.dismiss(c)
		return nil
	}
	end := e.beginRefusal(c)
	if e.cfg.Type.web() {
		return &webConn{Conn: c, e: e, end: end}
	}
	go func() {
		defer end()
		e.refuseSecured(c)
	}()
	return nil
}

// identifies takes a slot if a handshake may be made to learn which client is refused.
func (e *entry) identifies() bool {
	if e.o.Refuse == nil || !e.cfg.Type.web() && e.cfg.Type != SSL {
		return false
	}
	if e.secrets != nil && e.shared.handshakes.isBusy() {
		return false
	}
	_, ok := e.identified.admit(time.Now())
	return ok && e.takeSlot()
}

// refuseSecured answers the CONNECT of a client behind its TLS handshake.
func (e *entry) refuseSecured(c net.Conn) {
	conn, info, err := e.prepare(c)
	if err == nil && e.refuseKnown(conn, info) {
		netio.Linger(conn, maxRefusedRequest)
	}
	if err != nil {
		e.reportRejection(conn.RemoteAddr(), errNoRoom)
	}
}

// refuseKnown answers the CONNECT of a client. The log has its address if none comes.
func (e *entry) refuseKnown(conn net.Conn, info *Info) bool {
	ok := conn.SetDeadline(time.Now().Add(refusalTime)) == nil && e.o.Refuse(conn, info)
	if !ok {
		e.reportRejection(conn.RemoteAddr(), errNoRoom)
	}
	return ok
}

// beginRefusal notes a connection that is being refused, for which there is a slot. Stop
// closes it, and so does end.
func (e *entry) beginRefusal(c net.Conn) (end func()) {
	e.mu.Lock()
	e.conns[c] = struct{}{}
	e.mu.Unlock()
	e.wg.Add(1)
	cut := time.AfterFunc(e.cfg.HandshakeTimeout+refusalTime, func() { c.Close() })
	return func() {
		cut.Stop()
		c.Close()
		e.mu.Lock()
		delete(e.conns, c)
		e.mu.Unlock()
		e.shared.refusals.release()
		<-e.slots
		e.wg.Done()
	}
}

// dismiss ends a connection without a handshake.
func (e *entry) dismiss(c net.Conn) {
	answer := e.answer()
	nameless := answer == nil || e.cfg.Type.served() // CONNECT would come behind a handshake
	if nameless {
		e.reportRejection(c.RemoteAddr(), errNoRoom)
	}
	if answer == nil {
		c.Close()
		return
	}
	if !e.takeSlot() {
		if !e.answerNow(c, answer) {
			e.count.unanswered.Inc()
			if !nameless {
				e.reportRejection(c.RemoteAddr(), errNoRoom)
			}
		}
		c.Close()
		return
	}
	end := e.beginRefusal(c)
	go func() {
		defer end()
		conn := c
		if e.cfg.ProxyProtocol {
			conn = e.proxyConn(c)
		}
		// Not on c: the reader of the PROXY header replaces deadlines that were not set on it.
		_ = conn.SetDeadline(time.Now().Add(refusalTime))
		answer(conn)
		netio.Linger(c, maxRefusedRequest)
	}()
}

// takeSlot reports whether one more refusal may be answered now.
func (e *entry) takeSlot() bool {
	select {
	case e.slots <- struct{}{}:
	default:
		return false
	}
	if !e.shared.refusals.take() {
		<-e.slots
		return false
	}
	return true
}

// answerNow answers the data that has arrived on a connection. It returns false without any. As the
// data is read, the client sees an orderly end.
func (e *entry) answerNow(c net.Conn, answer func(net.Conn)) bool {
	raw := netio.Raw(c)
	if raw == nil {
		return false
	}
	b := make([]byte, firstBytes)
	n, _ := netio.TryRead(raw, b)
	if n == 0 {
		return false
	}
	conn := net.Conn(&arrived{c, bytes.NewReader(b[:n])})
	if e.cfg.ProxyProtocol {
		conn = e.proxyConn(conn)
	}
	answer(conn)
	return true
}

// arrived is a connection of which only the data that has arrived is read.
type arrived struct {
	net.Conn
	bytes io.Reader
}

// Read returns io.EOF where it would have to wait.
func (a *arrived) Read(b []byte) (int, error) { return a.bytes.Read(b) }

// answer returns the function that answers refused connections; nil if they get no answer.
func (e *entry) answer() func(net.Conn) {
	switch {
	case e.cfg.Type.secure():
		return nil // the limit protects from handshakes
	case e.cfg.Type.served():
		return refuseRequest
	case e.o.Refuse == nil:
		return nil
	}
	return func(c net.Conn) { e.o.Refuse(c, &Info{Config: &e.cfg}) }
}

// refuseRequest reads an HTTP request and answers that it comes too much.
func refuseRequest(c net.Conn) {
	r, err := http.ReadRequest(bufio.NewReader(io.LimitReader(c, maxRefusedRequest)))
	if err != nil {
		return
	}
	r.Body.Close()
	_, _ = io.WriteString(c, busy)
}

// proxyConn expects a PROXY header on c.
func (e *entry) proxyConn(c net.Conn) *proxyproto.Conn {
	return proxyproto.NewConn(c, proxyproto.WithPolicy(proxyproto.REQUIRE),
		proxyproto.SetReadHeaderTimeout(e.cfg.HandshakeTimeout))
}

// buffers sets the sizes of a socket's buffers. A system that refuses keeps its
// own: the connection works either way.
func (e *entry) buffers(c net.Conn) {
	s, ok := c.(interface {
		SetReadBuffer(bytes int) error
		SetWriteBuffer(bytes int) error
	})
	if !ok {
		return
	}
	if n := e.cfg.ReceiveBuffer; n > 0 {
		_ = s.SetReadBuffer(n)
	}
	if n := e.cfg.SendBuffer; n > 0 {
		_ = s.SetWriteBuffer(n)
	}
}
