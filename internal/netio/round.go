package netio

import "runtime"

// Consumer has a source of data, such as a queue.
type Consumer interface {
	// Wake makes the consumer fetch new data. It does not block, may be called from any goroutine,
	// and also without new data.
	Wake()
}

// maxDue is the number of connections to which one goroutine writes at the end of a round. Other
// goroutines write to further ones.
const maxDue = 64

// Round has the connections to which a reader will write, after it has handled a burst of packets. The
// reader must not wait during a round: it yields before. A nil Round delays nothing.
type Round struct {
	due []*Writer
	own *Writer // of the reader's connection, if Begin has reserved it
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

// IsFull reports whether a round has to end after this number of packets. queueLimit is the number of messages that
// may wait for a connection, negative without a limit.
func (r *Round) IsFull(packets, queueLimit int) bool {
	return packets%MinRound == 0 && !r.canGrow(packets+MinRound, queueLimit)
}

// canGrow reports whether the round may have this number of packets. If all processors deliver such a round to one
// connection, they must not fill more than half of its queue.
func (r *Round) canGrow(packets, queueLimit int) bool {
	return packets <= MaxRound && len(r.due) <= fewDue && (queueLimit < 0 || packets*processors <= queueLimit/2)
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

// Wake wakes a consumer. If that is a Writer, or embeds one, the reader writes at the end of the round.
func (r *Round) Wake(c Consumer) {
	if r != nil {
		if c, ok := c.(interface{ writer() *Writer }); ok {
			if w := c.writer(); w.claim() {
				r.due = append(r.due, w)
			}
			return
		}
	}
	c.Wake()
}

// writer is a method of all types that embed a Writer.
func (w *Writer) writer() *Writer { return w }

// Yield ends the round before the reader waits: other goroutines write.
func (r *Round) Yield() {
	if r != nil {
		r.end(false)
	}
}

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
				w.writeClaimed(true)
			}
		}()
	}
	r.end(true)
}

func (r *Round) end(now bool) {
	for i, w := range r.due {
		r.due[i] = nil
		w.writeClaimed(now)
	}
	if r.due = r.due[:0]; cap(r.due) > 4*maxDue {
		r.due = nil
	}
	if own := r.own; own != nil {
		r.own = nil
		own.writeClaimed(now)
	}
}
