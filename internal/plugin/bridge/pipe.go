package bridge

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// maxPiped is how many bytes wait in a pipe before a writer does.
const maxPiped = 64 << 10

// Pipe returns the two ends of a connection within this process. Writers of net.Pipe wait for
// their readers, packet by packet; here a reader gets at once all that was written meanwhile, so
// a burst of acknowledgements is one round of the session and one batch for the disk.
func Pipe() (near, far net.Conn) {
	a, b := newStream(), newStream()
	return &pipeEnd{in: a, out: b}, &pipeEnd{in: b, out: a}
}

// pipeEnd is one end of a Pipe.
type pipeEnd struct{ in, out *stream }

// Read implements net.Conn.
func (p *pipeEnd) Read(b []byte) (int, error) { return p.in.read(b) }

// AwaitBytes returns when Read does not have to wait, for readers that take a buffer then.
func (p *pipeEnd) AwaitBytes() {
	p.in.mu.Lock()
	defer p.in.mu.Unlock()
	_ = p.in.await() // Read returns the error
}

// Write implements net.Conn.
func (p *pipeEnd) Write(b []byte) (int, error) { return p.out.write(b) }

// Close implements net.Conn. The other end can read all data that was written before.
func (p *pipeEnd) Close() error {
	p.out.end(false)
	p.in.end(true)
	return nil
}

// LocalAddr implements net.Conn.
func (p *pipeEnd) LocalAddr() net.Addr { return pipeAddr{} }

// RemoteAddr implements net.Conn.
func (p *pipeEnd) RemoteAddr() net.Addr { return pipeAddr{} }

// SetDeadline implements net.Conn.
func (p *pipeEnd) SetDeadline(t time.Time) error {
	p.in.setDeadline(&p.in.reader, t)
	p.out.setDeadline(&p.out.writer, t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (p *pipeEnd) SetReadDeadline(t time.Time) error {
	p.in.setDeadline(&p.in.reader, t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (p *pipeEnd) SetWriteDeadline(t time.Time) error {
	p.out.setDeadline(&p.out.writer, t)
	return nil
}

type pipeAddr struct{}

// Network implements net.Addr.
func (pipeAddr) Network() string { return "pipe" }

// String implements net.Addr.
func (pipeAddr) String() string { return "pipe" }

// stream is one direction of a Pipe.
type stream struct {
	mu      sync.Mutex // guards the fields below
	changed sync.Cond
	data    []byte // data[first:] waits
	first   int
	ended   bool // nothing more is written
	deaf    bool // the reader has ended
	reader  deadline
	writer  deadline
}

func newStream() *stream {
	s := &stream{}
	s.changed.L = &s.mu
	return s
}

// await returns when there is something to read, or why there will be nothing. The caller has locked s.mu.
func (s *stream) await() error {
	for {
		switch {
		case s.deaf:
			return io.ErrClosedPipe
		case s.reader.hasPassed():
			return os.ErrDeadlineExceeded
		case s.first < len(s.data):
			return nil
		case s.ended:
			return io.EOF
		}
		s.changed.Wait()
	}
}

func (s *stream) read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.await(); err != nil {
		return 0, err
	}
	n := copy(b, s.data[s.first:])
	if s.first += n; s.first == len(s.data) {
		if s.data, s.first = s.data[:0], 0; cap(s.data) > 2*maxPiped {
			s.data = nil
		}
	}
	s.changed.Broadcast()
	return n, nil
}

func (s *stream) write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.ended, s.deaf:
			return 0, io.ErrClosedPipe
		case s.writer.hasPassed():
			return 0, os.ErrDeadlineExceeded
		case s.hasRoom():
			s.add(b)
			return len(b), nil
		}
		s.changed.Wait()
	}
}

// tryWrite is write without waiting: it accepts all of b or nothing.
func (s *stream) tryWrite(b []byte) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended || s.deaf || s.writer.hasPassed() || !s.hasRoom() {
		return 0
	}
	s.add(b)
	return len(b)
}

// hasRoom reports whether a writer does not have to wait. The caller has locked s.mu.
func (s *stream) hasRoom() bool { return len(s.data)-s.first < maxPiped }

// add appends b. The caller has locked s.mu.
func (s *stream) add(b []byte) {
	if s.first > 0 && len(s.data)+len(b) > cap(s.data) {
		s.data, s.first = s.data[:copy(s.data, s.data[s.first:])], 0
	}
	s.data = append(s.data, b...)
	s.changed.Broadcast()
}

// end closes the stream for its writer, or for its reader.
func (s *stream) end(reader bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reader {
		s.deaf, s.data, s.first = true, nil, 0
	} else {
		s.ended = true
	}
	s.reader.stop()
	s.writer.stop()
	s.changed.Broadcast()
}

// setDeadline sets a deadline of the stream.
func (s *stream) setDeadline(d *deadline, t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.stop()
	if d.at = t; !t.IsZero() && !s.deaf && !s.ended {
		d.timer = time.AfterFunc(time.Until(t), func() {
			s.mu.Lock() // or a goroutine that begins to wait would miss it
			defer s.mu.Unlock()
			s.changed.Broadcast()
		})
	}
	s.changed.Broadcast()
}

// deadline is when reading or writing fails; zero for never.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) hasPassed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func (d *deadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}
