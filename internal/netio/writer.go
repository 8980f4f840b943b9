package netio

import (
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// Source is the logic above a connection, which has the data to write. One goroutine at a time calls
// its methods.
type Source interface {
	// AppendData appends the waiting data to b, about as much as one write should have. The result may
	// have other memory than b, which then belongs to the Source. Without mayWait the caller is the
	// reader of another connection: AppendData returns More instead of waiting.
	AppendData(b []byte, mayWait bool) ([]byte, Next)
	// OnWritten is called after each write.
	OnWritten(n int, err error)
}

// Next is what follows the data of a Source.
type Next byte

const (
	// Done is returned when there is no further data until Wake.
	Done Next = iota
	// More is returned when AppendData has further data for a goroutine that may wait.
	More
	// End makes the Writer close the connection.
	End
	// Last ends the Writer, and leaves the connection open for Linger.
	Last
)

// Writer writes the data of a Source to a connection. At most one goroutine does so, and only while
// there is data. DESIGN.md has a picture of its states.
type Writer struct {
	socket
	source Source
	state  atomic.Uint32 // of the bits below
	// Gathers is set if many readers write to the connection at the same time. Before one of them
	// writes, it lets the others finish their rounds, so that one write has the data of all.
	Gathers bool
	// shortening is the number of packets by which a round that reaches the Writer ends before MaxRound.
	shortening uint8
	finished   latch.Latch
}

// socket is a connection. Reader and Writer share it, to save memory.
type socket struct {
	nc  net.Conn
	raw syscall.RawConn // nil unless nc is a plain socket: only there reads and writes can do without waiting
	// group has the goroutines of the connection. It is nil for a Writer without a Reader.
	group *Group
}

// Bits of Writer.state. woken implies one of the others.
const (
	running  uint32 = 1 << iota // a goroutine writes
	reserved                    // a reader will call writeReserved, at the latest before it waits
	woken                       // there may be data that AppendData has not returned
)

// Init sets the source and the connection, before all other calls.
func (w *Writer) Init(s Source, nc net.Conn) { w.source, w.socket = s, socket{nc: nc, raw: Raw(nc)} }

// NetConn returns the connection that Init has set.
func (w *Writer) NetConn() net.Conn { return w.nc }

// Finished returns a channel that is closed after End. Then AppendData is not called any more.
func (w *Writer) Finished() <-chan struct{} { return w.finished.Done() }

// Wake makes a goroutine write the waiting data: a new one, unless another one writes or has reserved
// to do so.
func (w *Writer) Wake() {
	if w.markWoken() {
		w.writeReserved(false)
	}
}

// Flush is Wake, but the caller's goroutine writes as much as it can without waiting.
func (w *Writer) Flush() {
	if w.markWoken() {
		w.writeReserved(true)
	}
}

// Push is Wake for data that must be written even if the reader that has reserved the Writer hangs.
func (w *Writer) Push() {
	w.markWoken()
	w.writeReserved(false)
}

// markWoken records that there is data. It returns true if the caller has to call writeReserved, and false if
// another goroutine will write the data.
func (w *Writer) markWoken() bool {
	for {
		s := w.state.Load()
		if s&woken != 0 {
			return false // most messages of a burst end here
		}
		if w.state.CompareAndSwap(s, s|reserved|woken) {
			return s&reserved == 0
		}
	}
}

// reserve reserves the Writer before there is data. It returns true if the caller has to call
// writeReserved.
func (w *Writer) reserve() bool { return w.state.Or(reserved)&reserved == 0 }

// writeReserved ends the reservation, of any goroutine, and writes the data, if there is any. With now the
// caller's goroutine writes as much as it can without waiting, and another goroutine the rest.
func (w *Writer) writeReserved(now bool) {
	if now && w.Gathers {
		runtime.Gosched()
	}
	for {
		s := w.state.Load()
		next := s &^ reserved
		starts := s == reserved|woken
		if starts {
			next |= running
		}
		switch {
		case !w.state.CompareAndSwap(s, next):
			continue
		case !starts: // there is no data, or the running goroutine continues with it
		case now && w.raw != nil:
			w.run(newBatch(), false)
		default:
			w.runElsewhere(newBatch())
		}
		return
	}
}

// release ends the turn of the running goroutine. It returns false if there is new data that no reader
// has reserved.
func (w *Writer) release() bool {
	for {
		s := w.state.Load()
		if s&(reserved|woken) == woken {
			return false
		}
		if w.state.CompareAndSwap(s, s&^running) {
			return true
		}
	}
}

// runElsewhere continues with b on a goroutine that may wait.
func (w *Writer) runElsewhere(b *batch) {
	if b.writer = w; w.group != nil {
		w.group.Go(b)
	} else {
		go b.Run()
	}
}

// Run implements Task for runElsewhere.
func (b *batch) Run() { b.writer.run(b, true) }

// run writes until no data is left. Without mayWait it passes the rest to a new goroutine when it would
// have to wait, or has used up its share of time.
func (w *Writer) run(b *batch, mayWait bool) {
	b.mayWait = mayWait
	w.write(b) // what the former goroutine has left
	var share Share
	for {
		w.state.And(^woken)
		var next Next
		b.data, next = w.source.AppendData(b.data[:0], mayWait)
		b.rest = b.data
		w.write(b)
		switch {
		case next == End, next == Last:
			if next == End {
				w.nc.Close()
			}
			w.finished.Close()
			b.free()
			return
		case !mayWait && (next == More || len(b.rest) > 0):
			w.runElsewhere(b)
			return
		case next == Done && w.release():
			b.free()
			return
		}
		if share.Use(1+len(b.data)>>8) && !mayWait {
			w.runElsewhere(b)
			return
		}
	}
}

// write writes the rest of a batch: all of it with mayWait, otherwise as much as the socket takes at
// once.
func (w *Writer) write(b *batch) {
	size := len(b.rest)
	if size == 0 {
		return
	}
	var err error
	if w.raw != nil {
		err = b.writeTo(w.raw)
	} else {
		var n int
		n, err = w.nc.Write(b.rest)
		b.rest = b.rest[n:]
	}
	n := size - len(b.rest)
	if err != nil {
		b.rest = nil
	}
	w.source.OnWritten(n, err)
}

// batch is the data of one write, and its memory.
type batch struct {
	writer  *Writer // see runElsewhere
	data    []byte
	rest    []byte // of data, not written yet
	mayWait bool
	err     error                 // of attempt
	try     func(fd uintptr) bool // the method attempt, bound once because binding allocates
}

const (
	// maxKept is the largest memory of a batch that is used again, in bytes.
	maxKept = 512 << 10
	// maxAttempt is the size of the largest single system call, because Go's scheduler cannot replace a
	// thread in such a call.
	maxAttempt = 128 << 10
)

var batches = sync.Pool{New: func() any {
	b := &batch{data: make([]byte, 0, 4096)}
	b.try = b.attempt
	return b
}}

func newBatch() *batch { return batches.Get().(*batch) }

func (b *batch) free() {
	if b.rest, b.writer = nil, nil; cap(b.data) <= maxKept {
		batches.Put(b)
	}
}

// writeTo writes the rest to a plain socket.
func (b *batch) writeTo(raw syscall.RawConn) error {
	b.err = nil
	if err := raw.Write(b.try); err != nil {
		return err
	}
	return b.err
}

// attempt returns false if it has to be called again when the socket has room.
func (b *batch) attempt(fd uintptr) (done bool) {
	for len(b.rest) > 0 {
		n, e := writeFD(fd, b.rest[:min(len(b.rest), maxAttempt)])
		switch {
		case e == syscall.EAGAIN:
			return !b.mayWait
		case e != 0:
			b.err = os.NewSyscallError("write", e)
			return true
		}
		b.rest = b.rest[n:]
	}
	return true
}

// TryWriter returns a function that writes to nc without waiting and returns the number of written
// bytes. Its errors are left to the next Write. It returns nil unless nc is a plain socket.
func TryWriter(nc net.Conn) func(b []byte) int {
	raw := Raw(nc)
	if raw == nil {
		return nil
	}
	a := &batch{}
	a.try = a.attempt
	return func(b []byte) int {
		a.rest = b
		_ = a.writeTo(raw)
		n := len(b) - len(a.rest)
		a.rest = nil
		return n
	}
}
