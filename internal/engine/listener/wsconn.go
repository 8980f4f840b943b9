package listener

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coder/websocket"

	"github.com/mqadmin/mqadmin/internal/netio"
)

const (
	// closeGrace is how long a client has to answer our close frame.
	closeGrace = time.Second
	// pongTimeout is how long a client may take to accept a pong.
	pongTimeout = 5 * time.Second
	// maxPongBytes limits the pongs that wait. Beyond it, only the latest ping is answered (RFC 6455 §5.5.3).
	maxPongBytes = 1 << 10
)

// frameBuffer joins a header with the beginning of its payload, so that a small message takes one write and one TLS record.
type frameBuffer [maxRecord]byte

// wsConn is a WebSocket as a stream of its binary messages. It has no buffers of its own.
type wsConn struct {
	net.Conn // below the WebSocket
	web      *webConn
	out      recordWriter
	info     *Info

	// reading is locked during a read, and guards the next two fields. It is a channel because its holder waits for the client.
	reading chan struct{}
	frames  frameDecoder
	early   []byte // has arrived together with the handshake

	// writing is likewise locked while a frame is written, and guards writeErr.
	writing       chan struct{}
	writeErr      error
	writeDeadline atomic.Pointer[time.Time]

	mu             sync.Mutex // guards the next two fields
	pongs          []byte
	isSendingPongs bool

	isClosing atomic.Bool
}

// pollableWSConn is a WebSocket that can be read without waiting, so an idle one needs no goroutine.
type pollableWSConn struct{ *wsConn }

// newWSConn takes over a connection after the handshake.
func newWSConn(conn net.Conn, early []byte, info *Info) net.Conn {
	c := &wsConn{
		Conn: conn, web: webConnOf(conn), out: recordWriter{to: conn}, info: info, frames: frameDecoder{maxMessage: info.Config.MaxFrame},
		early: early, reading: make(chan struct{}, 1), writing: make(chan struct{}, 1),
	}
	if tc, ok := conn.(*tls.Conn); ok {
		c.out.limit = pacedConnOf(tc).recordLimit
	}
	c.web.raw = netio.Raw(c.web.Conn)
	if c.web.raw == nil {
		return c
	}
	return pollableWSConn{c}
}

// NetConn returns the connection below.
func (c *wsConn) NetConn() net.Conn { return c.Conn }

// ReportInflow counts the bytes that arrive from now on, including those of incomplete frames.
func (c *wsConn) ReportInflow(to *netio.Inflow) { c.web.inflow = to }

// RemoteAddr returns the client's address.
func (c *wsConn) RemoteAddr() net.Addr {
	if c.info.Peer.IsValid() {
		return net.TCPAddrFromAddrPort(c.info.Peer)
	}
	return c.Conn.RemoteAddr()
}

func acquire(turn chan struct{}) { turn <- struct{}{} }
func release(turn chan struct{}) { <-turn }

// Read waits for payload.
func (c *wsConn) Read(b []byte) (int, error) { return c.read(b, false) }

// Read returns no bytes and no error if only a header or a control frame has arrived, so that the connection can become idle again.
func (c pollableWSConn) Read(b []byte) (int, error) {
	acquire(c.reading)
	defer release(c.reading)
	return c.readOnce(b)
}

// TryRead returns netio.ErrNoData instead of waiting.
func (c pollableWSConn) TryRead(b []byte) (int, error) {
	n, err := c.read(b, true)
	if errors.Is(err, netio.ErrNoData) {
		return n, netio.ErrNoData
	}
	return n, err
}

// Socket returns the socket, on which data arrives when a TryRead after ErrNoData will have more.
func (c pollableWSConn) Socket() syscall.RawConn { return c.web.raw }

func (c *wsConn) read(b []byte, tries bool) (n int, err error) {
	acquire(c.reading)
	defer release(c.reading)
	c.web.tries = tries
	defer func() { c.web.tries = false }()
	for n == 0 && err == nil && len(b) > 0 {
		n, err = c.readOnce(b)
	}
	return n, err
}

// readOnce reads from the connection below at most once. The payload before the end of the stream is returned first. The caller has locked reading.
func (c *wsConn) readOnce(b []byte) (n int, err error) {
	switch end := c.frames.end; {
	case end != nil:
		c.closeWith(end.status)
		return 0, end.err
	case c.isClosing.Load():
		return 0, net.ErrClosed
	case len(c.early) > 0:
		n = copy(b, c.early)
		c.early = c.early[n:]
		if len(c.early) == 0 {
			c.early = nil
		}
	default:
		n, err = c.Conn.Read(b)
	}
	n = c.frames.decode(b[:n], c.answerPing)
	if n > 0 && errors.Is(err, netio.ErrNoData) { // TLS has looked for a further record
		err = nil
	}
	return n, err
}

// Write sends one binary message.
func (c *wsConn) Write(b []byte) (int, error) {
	acquire(c.writing)
	defer release(c.writing)
	buffers := &c.web.e.shared.frameBuffers
	buffer, ok := buffers.Get().(*frameBuffer)
	if !ok {
		buffer = new(frameBuffer)
	}
	header := len(appendHeader(buffer[:0], opBinary, len(b)))
	joined := copy(buffer[header:], b)
	err := c.writeFrames(buffer[:header+joined])
	buffers.Put(buffer)
	if err == nil && joined < len(b) {
		err = c.writeFrames(b[joined:])
	}
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

// writeFrames writes nothing after an error, which may have left a frame incomplete. The caller has locked writing.
func (c *wsConn) writeFrames(b []byte) error {
	if c.writeErr == nil {
		_, c.writeErr = c.out.Write(b)
	}
	return c.writeErr
}

// answerPing leaves the write to another goroutine, because a client that does not read must not keep the reader from ending.
func (c *wsConn) answerPing(payload []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pongs) > maxPongBytes {
		c.pongs = c.pongs[:0]
	}
	c.pongs = append(appendHeader(c.pongs, opPong, len(payload)), payload...)
	if !c.isSendingPongs {
		c.isSendingPongs = true
		go c.sendPongs() // ends with the connection at the latest
	}
}

func (c *wsConn) sendPongs() {
	for pongs := c.takePongs(); pongs != nil; pongs = c.takePongs() {
		acquire(c.writing)
		c.Conn.SetWriteDeadline(time.Now().Add(pongTimeout))
		_ = c.writeFrames(pongs) // the next Write returns the error
		var restored time.Time
		if at := c.writeDeadline.Load(); at != nil {
			restored = *at
		}
		c.Conn.SetWriteDeadline(restored)
		release(c.writing)
	}
}

func (c *wsConn) takePongs() (pongs []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pongs, c.pongs = c.pongs, nil
	c.isSendingPongs = pongs != nil
	return pongs
}

// SetDeadline implements net.Conn.
func (c *wsConn) SetDeadline(at time.Time) error {
	return errors.Join(c.SetReadDeadline(at), c.SetWriteDeadline(at))
}

// SetReadDeadline does not shorten the close handshake.
func (c *wsConn) SetReadDeadline(at time.Time) error {
	if c.isClosing.Load() {
		return nil
	}
	return c.Conn.SetReadDeadline(at)
}

// SetWriteDeadline does not shorten the close handshake.
func (c *wsConn) SetWriteDeadline(at time.Time) error {
	if c.isClosing.Load() {
		return nil
	}
	c.writeDeadline.Store(&at)
	return c.Conn.SetWriteDeadline(at)
}

// Close sends a close frame and returns at once. A client that does not answer it is cut off after a second.
func (c *wsConn) Close() error {
	c.closeWith(websocket.StatusNormalClosure)
	return nil
}

func (c *wsConn) closeWith(status websocket.StatusCode) {
	if c.isClosing.CompareAndSwap(false, true) {
		go c.finishClose(status) // the listener counts the connection until this has closed it
	}
}

func (c *wsConn) finishClose(status websocket.StatusCode) {
	cut := time.AfterFunc(closeGrace, func() { _ = c.web.Close() })
	defer cut.Stop()
	defer c.Conn.Close()
	c.Conn.SetReadDeadline(time.Unix(1, 0)) // ends a Read that waits
	acquire(c.writing)
	c.Conn.SetWriteDeadline(time.Time{})
	err := c.writeFrames(appendCloseFrame(nil, status))
	c.writeErr = net.ErrClosed
	release(c.writing)
	if err == nil {
		c.awaitCloseFrame()
	}
}

// awaitCloseFrame reads what the client still sends. Closing a socket with unread data would reset it, and the client could lose the
// last message.
func (c *wsConn) awaitCloseFrame() {
	acquire(c.reading)
	defer release(c.reading)
	c.Conn.SetReadDeadline(time.Time{})
	c.frames.decode(c.early, func([]byte) {})
	c.early = nil
	for b := make([]byte, 512); c.frames.end == nil || !c.frames.end.isFromClient; {
		n, err := c.Conn.Read(b)
		c.frames.decode(b[:n], func([]byte) {})
		if err != nil {
			return
		}
	}
}
