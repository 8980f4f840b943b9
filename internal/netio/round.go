package netio

import (
	"runtime"

	"github.com/mqadmin/mqadmin/internal/base/wake"
)

// maxDue is the number of connections to which one goroutine writes at the end of a round. Other
// goroutines write to further ones.
const maxDue = 64

// Round has the connections to which a reader will write, after it has handled a burst of packets. The
// reader must not wait during a round: it yields before.
// Only packages session, peer and txn own rounds. They pass Waker to other packages.
type Round struct {
	due []*Writer
	own *Writer // of the reader's connection, if Begin has reserved it
	// shortening is the largest one of the Writers that the round has woken.
	shortening uint8
	number     uint32
}

// Begin begins a round. All data for own, which may be nil, then waits for the end of the round.
func (r *Round) Begin(own *Writer) {
	if own != nil && own.reserve() {
		r.own = own
	}
}

// A round has at most MaxRound packets, and may be full from MinRound on. Each end of a round costs a write to each
// connection, as much as handling 30 packets.
const (
	MinRound = 64
	MaxRound = 4 * MinRound
	// fewDue is the number of connections up to which a round grows beyond MinRound. With more of them it
	// would delay other readers.
	fewDue = 4
)

// IsFull reports whether a round has to end after this number of packets.
func (r *Round) IsFull(packets int) bool {
	return packets%MinRound == 0 && (packets+int(r.shortening) >= MaxRound || len(r.due) > fewDue)
}

// FitRoundsToQueue shortens the rounds that reach w, so that one round of each processor fills at most half of the
// queue of its Source. messages is the limit of that queue, negative without one. No round may reach w meanwhile.
func (w *Writer) FitRoundsToQueue(messages int) {
	if w.shortening = 0; messages >= 0 {
		packets := messages / 2 / processors / MinRound * MinRound
		w.shortening = uint8(MaxRound - min(max(packets, MinRound), MaxRound))
	}
}

// processors is read once, as runtime.GOMAXPROCS takes a lock of the scheduler.
var processors = runtime.GOMAXPROCS(0)

// Restart ends a full round, lets other goroutines run, and begins the next round. s is the share of the reader.
func (r *Round) Restart(own *Writer, s *Share) {
	r.Flush()
	if !s.Use(MinRound) {
		runtime.Gosched()
	}
	r.Begin(own)
}

// Number changes with each end of a round. While it is the same, the reader has not waited, so its last decisions are still recent.
func (r *Round) Number() uint32 { return r.number }

// Waker returns the view of r for the code that handles the messages.
func (r *Round) Waker() wake.Waker { return wake.Through(r) }

// Wake wakes a consumer. If that is a Writer, or embeds one, the reader writes at the end of the round.
func (r *Round) Wake(c wake.Consumer) {
	if batched, ok := c.(interface{ writer() *Writer }); ok {
		r.WakeWriter(batched.writer())
	} else {
		c.Wake()
	}
}

// WakeWriter makes the reader write to w at the end of the round.
func (r *Round) WakeWriter(w *Writer) {
	if r.shortening = max(r.shortening, w.shortening); w.markWoken() {
		r.due = append(r.due, w)
	}
}

// writer is a method of all types that embed a Writer.
func (w *Writer) writer() *Writer { return w }

// Yield ends the round before the reader waits: other goroutines write.
func (r *Round) Yield() { r.end(false) }

// Flush ends the round: the reader writes to each connection as much as it can without waiting, and to
// its own one last.
func (r *Round) Flush() {
	for len(r.due) > maxDue {
		n := len(r.due) - maxDue
		rest := append([]*Writer(nil), r.due[n:]...)
		clear(r.due[n:])
		r.due = r.due[:n]
		go func() {
			for _, w := range rest {
				w.writeReserved(true)
			}
		}()
	}
	r.end(true)
}

func (r *Round) end(now bool) {
	r.shortening = 0
	r.number++
	for i, w := range r.due {
		r.due[i] = nil
		w.writeReserved(now)
	}
	if r.due = r.due[:0]; cap(r.due) > 4*maxDue {
		r.due = nil
	}
	if own := r.own; own != nil {
		r.own = nil
		own.writeReserved(now)
	}
}
