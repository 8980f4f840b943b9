package netio

import (
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
)

// Handler is the logic above a connection, which gets what arrives. One goroutine at a time calls its
// methods.
type Handler interface {
	// OnData handles the complete packets in b, whose last n bytes are new, and returns their size. With
	// open false the Reader ends.
	OnData(b []byte, n int) (size int, open bool)
	// OnIdle is called before the connection waits without a goroutine.
	OnIdle()
	// OnEnd is the last call. err is nil if OnData has ended the Reader.
	OnEnd(err error)
}

// Reader reads from a connection for its Handler. It has no buffer while nothing arrives, and on a plain
// socket, also below TLS, no goroutine either.
type Reader struct {
	Share  Share // limits how long the Reader runs without yielding
	Inflow Inflow

	*socket
	handler Handler
	above   tryReader // nil unless nc is a connection above a socket, such as TLS
	idle    Idle
	try     func(fd uintptr) bool // the method attempt, bound once because binding allocates
	n       int                   // result of attempt
	err     error                 // result of attempt

	lastPacket monotonic.Atomic // see LastPacket
	stopped    atomic.Bool
	hasTimeout bool  // so the connection keeps its goroutine
	hasResult  bool  // n and err have a result that read has not returned
	isBulky    bool  // large packets are arriving, so the next read gets a large buffer
	isDrained  bool  // the last read has emptied the socket
	isReported bool  // the connection fills Inflow
	lively     uint8 // consecutive reads without a long gap, see livelyReads

	readBuffer
	small [48]byte // receives the first bytes of a connection that is no plain socket, while there is no buffer
}

// tryReader is a connection above a socket that can be read without waiting for data.
type tryReader interface {
	// TryRead returns ErrNoData if nothing has arrived.
	TryRead(b []byte) (int, error)
	Socket() syscall.RawConn
}

// bytesAwaiter is a connection that can wait for data without a buffer.
type bytesAwaiter interface{ AwaitBytes() }

// A connection that is not lively becomes idle. A lively one stays on its goroutine, which avoids a
// change of goroutines for each packet. A connection is lively after livelyReads consecutive reads with
// gaps of at most livelyGap.
const (
	livelyReads = 16
	livelyGap   = 100 * time.Millisecond
)

// Init sets the handler, the connection, which is that of w, and the Group in which it is idle, before
// all other calls.
func (r *Reader) Init(h Handler, w *Writer, g *Group) {
	r.handler, r.socket, r.idle.Reader, w.group = h, &w.socket, r, g
	if r.raw != nil {
		r.try = r.attempt
	}
	r.above, _ = r.nc.(tryReader)
	if c, ok := r.nc.(inflowReporter); ok {
		c.ReportInflow(&r.Inflow)
		r.isReported = true
	}
}

// SetTimeout ends the Reader after d, or never if d is 0. Only the Handler may call it, or the creator of the
// Reader before Start.
func (r *Reader) SetTimeout(d time.Duration) {
	var at time.Time
	if r.hasTimeout = d > 0; r.hasTimeout {
		at = time.Now().Add(d)
	}
	r.nc.SetReadDeadline(at)
	if r.stopped.Load() { // perhaps before
		r.interrupt()
	}
}

// IsSilent reports that nothing has arrived on a plain socket, before Start.
func (r *Reader) IsSilent() bool {
	if r.raw == nil {
		return false
	}
	_ = r.raw.Read(func(fd uintptr) bool { // the next read returns the error again
		r.hasResult = r.attempt(fd)
		return true
	})
	return !r.hasResult
}

// Start starts to read. For sockets it returns at once, for others when the connection is idle or ends.
func (r *Reader) Start() {
	_, isSocket := r.nc.(syscall.Conn)
	switch {
	case r.hasResult:
		r.Resume()
	case isSocket:
		go r.Run()
	default:
		r.Run()
	}
}

// Stop ends the Reader soon. It does not wait, and any goroutine may call it.
func (r *Reader) Stop() {
	r.stopped.Store(true)
	r.interrupt()
	r.cancelIdle()
}

func (r *Reader) interrupt() { r.nc.SetReadDeadline(time.Unix(1, 0)) }

// cancelIdle resumes a Reader that waits in the Poll.
func (r *Reader) cancelIdle() {
	if r.group.poll.Cancel(&r.idle) {
		r.Resume()
	}
}

// Resume continues to read after the connection was idle.
func (r *Reader) Resume() { r.group.Go(r) }

// LastPacket returns when the last packet was handled; 0 before the first.
func (r *Reader) LastPacket() monotonic.Instant { return r.lastPacket.Load() }

// Run reads until the connection is idle or ends. It implements Task.
func (r *Reader) Run() {
	for {
		before := r.lastPacket.Load()
		n, err := r.read()
		if n > 0 {
			size, open := r.handler.OnData(r.buf[r.r:r.w], n)
			if !open {
				r.end(nil)
				return
			}
			if r.r += size; size > 0 { // handling may have taken long, which must not count as silence
				r.lastPacket.Store(monotonic.Now())
				r.Inflow.reset()
			} else if !r.isReported {
				r.Inflow.Add(n)
			}
			r.releaseHandled()
			r.Share.Use(1 + n>>8) // much data is more than one step
		}
		if err != nil {
			r.end(err)
			return
		}
		if !r.updateLively(before) && r.becomeIdle() {
			return
		}
	}
}

func (r *Reader) end(err error) {
	r.group.poll.Forget(&r.idle)
	r.handler.OnEnd(err)
	r.releaseBuffer()
}

// updateLively counts a read and reports whether the connection is lively. before is the time of the
// last packet before that read.
func (r *Reader) updateLively(before monotonic.Instant) bool {
	if before == 0 || r.lastPacket.Load().Sub(before) > livelyGap {
		if r.lively = 0; before != 0 { // the connection was idle, perhaps without a goroutine
			r.Share.Begin()
		}
	} else if r.lively < livelyReads {
		r.lively++
	}
	return r.lively == livelyReads
}

// becomeIdle lets the connection wait for data without a goroutine. It returns false if that is
// impossible: there is more data, a part of a packet or a timeout, or the system has no Poll. After true
// another goroutine may already use the Reader.
func (r *Reader) becomeIdle() bool {
	if r.buf != nil || r.hasTimeout || r.raw == nil && r.above == nil {
		return false
	}
	raw := r.raw
	if r.above != nil {
		n, err := r.above.TryRead(r.small[:])
		if err != ErrNoData { //nolint:errorlint // TryRead returns it bare
			r.n, r.err, r.hasResult = r.bufferSmall(n), err, true
			return false
		}
		raw, r.isDrained = r.above.Socket(), true
	}
	r.handler.OnIdle()
	isWaiting := r.isDrained && r.group.poll.AwaitNew(&r.idle)
	if !isWaiting && !r.group.poll.Await(&r.idle, raw) {
		return false
	}
	if r.stopped.Load() { // perhaps before Await
		r.cancelIdle()
	}
	return true
}

// read waits for data and returns the number of bytes.
func (r *Reader) read() (int, error) {
	switch {
	case r.hasResult:
		r.hasResult = false
		return r.n, r.err
	case r.raw != nil:
		if err := r.raw.Read(r.try); err != nil {
			return 0, err
		}
		return r.n, r.err
	case r.buf == nil:
		if p, ok := r.nc.(bytesAwaiter); ok { // the client is in this process
			p.AwaitBytes()
			break
		}
		n, err := r.readConn(r.small[:])
		return r.bufferSmall(n), err
	}
	r.ensureRoom(r.raw != nil)
	n, err := r.readConn(r.room())
	r.w += n
	return n, err
}

// longRead is the shortest duration of a read that is taken for a wait.
const longRead = 50 * time.Microsecond

// readConn reads from a connection that is not a plain socket.
func (r *Reader) readConn(b []byte) (int, error) {
	begin := time.Now()
	n, err := r.nc.Read(b)
	if time.Since(begin) > longRead {
		r.Share.Begin()
	}
	return n, err
}

// bufferSmall moves n bytes from small to a buffer.
func (r *Reader) bufferSmall(n int) int {
	if n > 0 {
		r.ensureRoom(r.raw != nil)
		r.w = copy(r.buf, r.small[:n])
	}
	return n
}

// attempt reads into the buffer, which it gets only when the poller has signalled data. It returns false
// if there was none.
func (r *Reader) attempt(fd uintptr) (done bool) {
	r.ensureRoom(r.raw != nil)
	room := r.room()
	n, e := readFD(fd, room)
	done, r.err = resultOf(n, e)
	r.n, r.isDrained = n, n < len(room)
	if r.w += n; n == 0 {
		r.shrink() // the connection may wait for long, or many may end at once
	}
	r.isBulky = r.isBulky && (n == 0 || n >= smallBuffer)
	if !done {
		r.Share.Begin()
	}
	return done
}
