package broker

import (
	"fmt"
	"sync"
	"sync/atomic"
)

// runState records how far Run has come, and receives the reasons to end it.
type runState struct {
	isLoaded  atomic.Bool // Run has begun, so other nodes can be reached
	isOpen    atomic.Bool // the MQTT listeners were started
	isDamaged atomic.Bool // Run ends for a repair

	left    chan struct{} // closed when the node has left its cluster
	leave   sync.Once
	stopped chan struct{} // closed when an operator has stopped the node
	stop    sync.Once
	fatal   chan error
	failed  chan struct{} // closed when an error ends Run
}

func newRunState() *runState {
	return &runState{left: make(chan struct{}), stopped: make(chan struct{}), fatal: make(chan error, 1), failed: make(chan struct{})}
}

// markLeft ends Run, because the node has left its cluster.
func (r *runState) markLeft() { r.leave.Do(func() { close(r.left) }) }

// requestStop ends Run at an operator's request.
func (r *runState) requestStop() { r.stop.Do(func() { close(r.stopped) }) }

// hasFailed reports whether an error is about to end Run.
func (r *runState) hasFailed() bool { return len(r.fatal) > 0 }

// fail ends the process with an error.
func (r *runState) fail(err error) {
	select {
	case r.fatal <- err:
	default:
	}
}

func (r *runState) hasLeft() bool {
	select {
	case <-r.left:
		return true
	default:
		return false
	}
}

func (r *runState) reopenForRepair(damage error) {
	r.isDamaged.Store(true)
	r.fail(fmt.Errorf("%w: %w", damage, ErrReopen))
}
