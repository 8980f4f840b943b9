package broker

import (
	"fmt"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// runState records how far Run has come, and receives the reasons to end it.
type runState struct {
	isLoaded  atomic.Bool // Run has begun, so other nodes can be reached
	isOpen    atomic.Bool // the MQTT listeners were started
	isDamaged atomic.Bool // Run ends for a repair

	left    latch.Latch // the node has left its cluster
	stopped latch.Latch // an operator has stopped the node
	failed  latch.Latch // an error has ended Run
	fatal   chan error
}

func newRunState() *runState { return &runState{fatal: make(chan error, 1)} }

// markLeft ends Run, because the node has left its cluster.
func (r *runState) markLeft() { r.left.Close() }

func (r *runState) hasLeft() bool { return r.left.IsClosed() }

// requestStop ends Run at an operator's request.
func (r *runState) requestStop() { r.stopped.Close() }

// hasFailed reports whether an error is about to end Run.
func (r *runState) hasFailed() bool { return len(r.fatal) > 0 }

// fail ends the process with an error.
func (r *runState) fail(err error) {
	select {
	case r.fatal <- err:
	default:
	}
}

func (r *runState) reopenForRepair(damage error) {
	r.isDamaged.Store(true)
	r.fail(fmt.Errorf("%w: %w", damage, ErrReopen))
}
