package peer

import "time"

// callConn is the connection on which this node serves the calls of another one.
//
// gRPC closes a connection whose ping is not answered in time, and the caller's ping waits behind the data that it has already
// written. No option renews that deadline, but every frame from the server does. While a large request is arriving, callConn
// therefore inserts the answer to a ping between the frames of the server. The caller ignores its content.
type callConn struct {
	*conn
	reportedAt time.Time // only the reader uses it

	writing chan struct{} // is taken during a write, and guards frames
	frames  frameCursor
}

// callReportInterval is the shortest time between two inserted frames.
const callReportInterval = time.Second

// pingAnswer is a PING frame of HTTP/2 with the flag ACK: length, type, flags, stream and eight bytes of data.
const pingAnswer = "\x00\x00\x08" + "\x06" + "\x01" + "\x00\x00\x00\x00" + "progress"

func newCallConn(c *conn) *callConn { return &callConn{conn: c, writing: make(chan struct{}, 1)} }

// Read implements net.Conn.
func (c *callConn) Read(b []byte) (int, error) {
	n, err := c.conn.Read(b)
	if c.progress.unanswered.Load() >= minReportedBytes && time.Since(c.reportedAt) >= callReportInterval {
		c.reportedAt = time.Now()
		select {
		case c.writing <- struct{}{}:
			go c.insertPingAnswer() // the reader must not wait for the other direction
		default: // the server is writing a frame of its own
		}
	}
	return n, err
}

// insertPingAnswer releases writing.
func (c *callConn) insertPingAnswer() {
	defer func() { <-c.writing }()
	if c.frames.isBetweenFrames() {
		_, _ = c.Conn.Write([]byte(pingAnswer)) // the next write of the server fails too
	}
}

// Write implements net.Conn.
func (c *callConn) Write(b []byte) (int, error) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	c.frames.advance(b)
	return c.conn.Write(b)
}

// These frames of HTTP/2 carry a block of headers, which no other frame may interrupt. Its last frame has flagEndHeaders.
const (
	frameHeaders      = 0x01
	frameContinuation = 0x09
	flagEndHeaders    = 0x04
)

// frameCursor is a position in a sequence of HTTP/2 frames. Each has a header that begins with the length of its payload, its type
// and its flags.
type frameCursor struct {
	header      int // bytes of an incomplete header that have passed
	payload     int // bytes of the payload that have not
	kind, flags byte
}

// isBetweenFrames reports whether another frame may be inserted here.
func (f *frameCursor) isBetweenFrames() bool {
	isInBlock := (f.kind == frameHeaders || f.kind == frameContinuation) && f.flags&flagEndHeaders == 0
	return f.header == 0 && f.payload == 0 && !isInBlock
}

// advance moves the cursor past b.
func (f *frameCursor) advance(b []byte) {
	const lengthBytes, headerBytes = 3, 9
	for len(b) > 0 {
		if f.header == 0 && f.payload > 0 {
			n := min(f.payload, len(b))
			f.payload, b = f.payload-n, b[n:]
			continue
		}
		switch {
		case f.header < lengthBytes:
			f.payload = f.payload<<8 | int(b[0])
		case f.header == lengthBytes:
			f.kind = b[0]
		case f.header == lengthBytes+1:
			f.flags = b[0]
		}
		f.header, b = (f.header+1)%headerBytes, b[1:]
	}
}
