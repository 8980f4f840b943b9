package peer

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/netio"
)

const (
	// maxKeptBuffer is the largest memory for encoded frames that is used again, in bytes.
	maxKeptBuffer = 1 << 20
	// pingInterval is the time between two pings: less than a third of keepAlive.
	pingInterval = 300 * time.Millisecond
)

// encodeFunc appends the next frames to b, and a ping if it is due. It reports whether further frames are waiting.
type encodeFunc func(b []byte, isPingDue bool) (_ []byte, more bool)

// linkWriter writes the frames of one end of a link, until the connection is closed.
type linkWriter struct {
	netio.Writer
	conn      *conn
	encode    encodeFunc
	frames    []byte // memory for encode
	isPingDue atomic.Bool
	err       error // why the connection has failed; valid after Finished
}

func newLinkWriter(c *conn, encode encodeFunc) *linkWriter {
	w := &linkWriter{conn: c, encode: encode}
	w.Init(w, c.below.Conn)
	return w
}

// exchangeFrames writes frames, and reads with read, until one of both fails. It closes the
// connection.
func (w *linkWriter) exchangeFrames(read func() error) error {
	w.isPingDue.Store(true) // the other end has been waiting for a round trip already
	w.Wake()
	go w.ping()
	err := read()
	w.conn.abort()
	<-w.Finished()
	if w.err != nil && !errors.Is(err, errNoAck) {
		err = errors.Join(w.err, err)
	}
	return err
}

// ping requests pings until the connection is closed, and then the end of the writer.
func (w *linkWriter) ping() {
	for cadence.Sleep(w.conn.ctx, pingInterval) {
		w.isPingDue.Store(true)
		w.Push()
	}
	w.Push()
}

// AppendData implements netio.Source: it returns the next frames, encrypted.
func (w *linkWriter) AppendData(b []byte, _ bool) ([]byte, netio.Next) {
	if w.conn.ctx.Err() != nil {
		return b, netio.End
	}
	var err error
	frames, more := w.encode(w.frames[:0], w.isPingDue.Swap(false))
	if len(frames) > 0 {
		_, err = w.conn.Write(frames)
	}
	w.frames = frames
	if cap(frames) > maxKeptBuffer {
		w.frames = nil
	}
	b = w.conn.below.TakeWritten(b)
	switch {
	case err != nil:
		w.OnWritten(0, err)
	case more:
		return b, netio.More
	}
	return b, netio.Done
}

// OnWritten implements netio.Source. An error closes the connection.
func (w *linkWriter) OnWritten(_ int, err error) {
	if err != nil && w.err == nil {
		w.err = err
		w.conn.abort()
	}
}

// currentWriter is the writer of the present connection of a link, if there is one.
type currentWriter struct{ atomic.Pointer[linkWriter] }

// wake lets the waiting frames be written, at once or at the end of the round to which by belongs.
func (c *currentWriter) wake(by wake.Waker) {
	if w := c.Load(); w != nil {
		by.Wake(w)
	}
}
