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

	writing chan struct{} // is held during a write, and guards frames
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

// frameCursor is a position in a sequence of HTTP/2 frames. Each has a header that begins with the length of its payload.
type frameCursor struct {
	header  int // bytes of an incomplete header that have passed
	payload int // bytes of the payload that have not
}

func (f *frameCursor) isBetweenFrames() bool { return f.header == 0 && f.payload == 0 }

// advance moves the cursor past b.
func (f *frameCursor) advance(b []byte) {
	const lengthBytes, headerBytes = 3, 9
	for len(b) > 0 {
		if f.header == 0 && f.payload > 0 {
			n := min(f.payload, len(b))
			f.payload, b = f.payload-n, b[n:]
			continue
		}
		if f.header < lengthBytes {
			f.payload = f.payload<<8 | int(b[0])
		}
		f.header, b = (f.header+1)%headerBytes, b[1:]
	}
}
