// Package netio batches the reads and writes of client connections and of the links between nodes. DESIGN.md
// explains what that saves and lists the rules for callers.
package netio

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
)

// unpolled is a Conn, where the system has that.
type unpolled interface {
	syscall.Conn
	isUnpolled()
}

// Raw returns the way to a plain socket: TCP or unix. It is nil for every other
// connection, such as one of TLS, and where a socket cannot be read so.
func Raw(nc net.Conn) syscall.RawConn {
	var sc syscall.Conn
	switch c := nc.(type) {
	case *net.TCPConn:
		sc = c
	case *net.UnixConn:
		sc = c
	case unpolled:
		sc = c
	default:
		return nil
	}
	if !attempts {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// resultOf interprets the result of readFD. done is false without data; err is io.EOF at the end of
// the stream.
func resultOf(n int, e syscall.Errno) (done bool, err error) {
	switch {
	case e == syscall.EAGAIN:
		return false, nil
	case e != 0:
		return true, os.NewSyscallError("read", e)
	case n == 0:
		return true, io.EOF
	}
	return true, nil
}

// ErrNoData is the result of TryRead when nothing has arrived yet. crypto/tls continues after it, as
// after each error that is temporary.
var ErrNoData net.Error = noData{}

type noData struct{}

func (noData) Error() string   { return "no data yet" }
func (noData) Timeout() bool   { return true }
func (noData) Temporary() bool { return true }

// TryRead reads the available data without waiting.
func TryRead(raw syscall.RawConn, b []byte) (n int, err error) {
	done := false
	if e := raw.Read(func(fd uintptr) bool {
		var errno syscall.Errno
		n, errno = readFD(fd, b)
		done, err = resultOf(n, errno)
		return true
	}); e != nil {
		return 0, e
	}
	if !done {
		return 0, ErrNoData
	}
	return n, err
}

// Idle is the state of one socket in a Poll.
type Idle struct {
	// Reader is resumed when the idle socket has data, or its connection has ended. Resume must not
	// block. Set it before the first Await.
	Reader interface{ Resume() }
	waits  atomic.Bool
	// Poll.mu guards the fields below.
	watch watch
	fd    int32 // descriptor of the socket, 0 before the first Await
}

// watch is the state of a socket in the Poll. The system reports each arrival of data once, also while the reader runs.
type watch uint8

const (
	// unwatched: the system does not report the socket.
	unwatched watch = iota
	// watched: the reader has been resumed for each report.
	watched
	// missed: a report may stand for something that the reader has not read, so the system has to look at the socket again.
	missed
)

// endWait reports whether the socket was waiting. Only one caller gets true for each Await.
func (s *Idle) endWait() bool { return s.waits.CompareAndSwap(true, false) }

// Inflow counts the bytes that have arrived since the last complete packet. They tell a slow sender from a silent one.
type Inflow struct {
	bytes atomic.Int64
	last  monotonic.Atomic
}

// inflowReporter is a connection that holds bytes back until a TLS record or a part of a WebSocket frame is complete. On a
// slow network that takes long, so the connection counts the bytes of its socket in place of the Reader.
type inflowReporter interface{ ReportInflow(to *Inflow) }

// Add counts the result of a read. f may be nil.
func (f *Inflow) Add(n int) {
	if f != nil && n > 0 {
		f.last.Store(monotonic.Now())
		f.bytes.Add(int64(n))
	}
}

// Take returns the count and the time of the last byte, and starts a new count.
func (f *Inflow) Take() (bytes int64, last monotonic.Instant) {
	return f.bytes.Swap(0), f.last.Load()
}

func (f *Inflow) reset() {
	if f.bytes.Load() != 0 { // cheaper than a store for each packet
		f.bytes.Store(0)
	}
}

// Linger lets the other side read the last data before a connection is closed. Closing a socket with unread bytes would
// reset it. Linger discards up to limit bytes, until the other side closes the connection or the read deadline passes.
func Linger(c net.Conn, limit int64) {
	if w, ok := c.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		_, _ = io.CopyN(io.Discard, c, limit)
	}
}
