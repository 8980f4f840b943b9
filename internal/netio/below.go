package netio

import (
	"io"
	"net"
	"sync"
	"syscall"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
)

// BelowTLS is the connection below TLS of a link between nodes. From Start on it reads all available
// bytes with one system call, however many TLS records they have, and leaves the encrypted data to a
// Writer.
type BelowTLS struct {
	net.Conn
	raw   syscall.RawConn // nil: use Conn
	round *Round          // of the reader; nil until Start
	own   *Writer

	buf     []byte
	r, w    int // unread bytes are buf[r:w]
	try     func(fd uintptr) bool
	readErr error // of try

	arrivedAt monotonic.Atomic

	mu          sync.Mutex // guards written and isGathering, as TLS may write from any goroutine
	written     []byte
	isGathering bool
}

// belowTLSBuffer is the size of one read.
const belowTLSBuffer = largeBuffer

// Start begins to buffer. The reader handles all received bytes in one round; see Round.Begin for own.
// No other goroutine may use the connection meanwhile.
func (c *BelowTLS) Start(r *Round, own *Writer) {
	c.raw, c.round, c.own = Raw(c.Conn), r, own
	c.buf, c.written = make([]byte, belowTLSBuffer), make([]byte, 0, 4096)
	c.try = func(fd uintptr) bool {
		n, e := readFD(fd, c.buf)
		done, err := resultOf(n, e)
		c.w, c.readErr = n, err
		return done
	}
}

// Read implements net.Conn for TLS.
func (c *BelowTLS) Read(b []byte) (int, error) {
	if c.round == nil {
		n, err := c.Conn.Read(b)
		if n > 0 {
			c.arrivedAt.Store(monotonic.Now())
		}
		return n, err
	}
	if c.r == c.w {
		c.round.Flush()
		if err := c.fill(); err != nil {
			return 0, err
		}
		c.arrivedAt.Store(monotonic.Now())
		c.round.Begin(c.own)
	}
	n := copy(b, c.buf[c.r:c.w])
	c.r += n
	return n, nil
}

// ArrivedAt returns when bytes were last read. TLS returns only whole records, and on a slow line one of them takes seconds.
func (c *BelowTLS) ArrivedAt() monotonic.Instant { return c.arrivedAt.Load() }

func (c *BelowTLS) fill() (err error) {
	c.r, c.w = 0, 0
	if c.raw == nil {
		if c.w, err = c.Conn.Read(c.buf); c.w > 0 {
			return nil
		}
		return err
	}
	if err := c.raw.Read(c.try); err != nil {
		return err
	}
	return c.readErr
}

// Write implements net.Conn for TLS.
func (c *BelowTLS) Write(b []byte) (int, error) {
	c.mu.Lock()
	if c.round == nil && !c.isGathering {
		c.mu.Unlock()
		return c.Conn.Write(b)
	}
	defer c.mu.Unlock()
	c.written = append(c.written, b...)
	return len(b), nil
}

// TakeWritten returns what TLS has written since the last call, for Source.AppendData. It keeps b as
// memory for further data.
func (c *BelowTLS) TakeWritten(b []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, c.written = c.written, b[:0]
	return b
}

// WriteGathered writes b to the TLS connection above c, and sends all its records with one system call. It is for a connection with
// one writer and without Start. After an error, the connection can only be closed.
func (c *BelowTLS) WriteGathered(tls io.Writer, b []byte) error {
	c.mu.Lock()
	c.isGathering = true
	c.mu.Unlock()
	_, err := tls.Write(b)
	c.mu.Lock() // a later record must not overtake these
	defer c.mu.Unlock()
	if err == nil {
		_, err = c.Conn.Write(c.written)
	}
	c.isGathering, c.written = false, c.written[:0]
	return err
}
