package replica

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// errStopping fails a batch that is on one disk only when the node stops. The router leaves a frame unanswered after
// queue.ErrClosed, so its sender keeps it.
var errStopping = fmt.Errorf("the node stops before its replica has the batch: %w", queue.ErrClosed)

// gate is the msgstore.Log of the primary. While it is closed, a group is answered only when the holder has it. While it
// is open, the local disk is enough.
type gate struct {
	// wake asks the Primary to look at the state. It does not block.
	wake func()
	// sendTime is how long the last Append took, in nanoseconds. It counts towards the timeout.
	sendTime atomic.Int64
	changed  latch.Changes

	mu       sync.Mutex        // guards the fields below
	stream   *stream           // receives the changes; nil between two logs
	next     *stream           // also receives them while the replica moves; otherwise nil
	isJoint  bool              // groups wait for next too
	appended msgstore.Position // of the last group
	accepted msgstore.Position // the holder has the groups up to it
	deferred msgstore.Changes  // follows appended; nil if there is no deferred group
	canDefer bool              // the holder understands deferred groups
	isOpen   bool
	// isLate: the present group has waited for longer than the timeout.
	isLate bool
	// refuses and timeout are from Settings.
	refuses bool
	timeout time.Duration
	// isStopping: nobody will open the gate any more.
	isStopping bool
	// reading is the connection on which a group waits instead of on changed, or nil.
	reading net.Conn
}

// Begin implements msgstore.Log.
func (g *gate) Begin() (copied msgstore.Position, refuses bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.accepted, g.isOpen && g.refuses
}

// Append implements msgstore.Log.
func (g *gate) Append(c msgstore.Changes) {
	g.mu.Lock()
	deferred := g.deferred
	g.appended, g.deferred = c.Position(), nil
	s, next, isOpen, limit := g.stream, g.next, g.isOpen, g.timeout
	g.mu.Unlock()
	began := time.Now()
	if next != nil {
		next.appendBoth(deferred, c)
		latch.Signal(next.appended)
	}
	if s != nil {
		s.appendBoth(deferred, c)
		if isOpen || !s.trySend(began.Add(limit)) { // a group does not wait at an open gate, not even for a socket
			latch.Signal(s.appended)
		}
	}
	g.sendTime.Store(int64(time.Since(began)))
}

// Await implements msgstore.Log.
func (g *gate) Await(p msgstore.Position, onStalled func()) error {
	g.mu.Lock()
	s, lateAt := g.stream, time.Now().Add(g.timeout-time.Duration(g.sendTime.Load()))
	g.mu.Unlock()
	if s != nil {
		s.tryReceive(lateAt)
	}
	var timeout <-chan time.Time
	for {
		changed, err := g.check(p)
		if changed == nil {
			return err
		}
		if timeout == nil {
			timeout = time.After(time.Until(lateAt))
		}
		select {
		case <-changed:
		case <-timeout:
			g.update(func() { g.isLate = true })
			g.wake()
			onStalled()
		}
	}
}

// check returns the result for a group, or a channel that is closed when it has to be checked again.
func (g *gate) check(p msgstore.Position) (changed <-chan struct{}, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	isFailing := func() bool { return g.isLate || g.stream == nil || !g.stream.isWorking() }
	switch {
	case g.accepted >= p:
	case g.isOpen && g.refuses:
		err = msgstore.ErrNoCopy
	case g.isOpen:
	case g.isStopping && isFailing():
		return nil, errStopping
	default:
		return g.changed.Next(), nil
	}
	g.isLate = false
	return nil, err
}

// update changes fields of the gate, and has a waiting group checked again.
func (g *gate) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change()
	g.changed.Wake()
	if g.reading != nil {
		g.reading.SetReadDeadline(time.Unix(1, 0))
	}
}

func (g *gate) open() { g.update(func() { g.isOpen = true }) }

// stop fails the batches for which the holder is not about to answer.
func (g *gate) stop() { g.update(func() { g.isStopping = true }) }

// close returns the last group that may have been answered without the holder.
func (g *gate) close() (last msgstore.Position) {
	g.update(func() { g.isOpen, last = false, g.appended })
	return last
}

// isObstructing reports whether messages are refused, or have waited for longer than the timeout.
func (g *gate) isObstructing() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isOpen {
		return g.refuses
	}
	return g.isLate
}

// accept records that the holder of a stream has the groups up to p.
func (g *gate) accept(s *stream, p msgstore.Position) {
	g.update(func() {
		s.accepted = max(s.accepted, p)
		g.updateAccepted()
	})
}

// updateAccepted derives accepted from the streams. mu is held.
func (g *gate) updateAccepted() {
	switch {
	case g.stream == nil:
	case g.isJoint:
		g.accepted = max(g.accepted, min(g.stream.accepted, g.next.accepted))
	default:
		g.accepted = max(g.accepted, g.stream.accepted)
	}
}

// gateState is a gate at one moment.
type gateState struct {
	appended, accepted msgstore.Position
	isOpen, isLate     bool
	stream, next       *stream
}

func (g *gate) state() gateState {
	g.mu.Lock()
	defer g.mu.Unlock()
	return gateState{g.appended, g.accepted, g.isOpen, g.isLate, g.stream, g.next}
}
