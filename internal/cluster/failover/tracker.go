package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/stall"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
)

// tracker keeps the state machine of this node. It performs the one action that never waits, ForgetJournals, and returns the others.
type tracker struct {
	ctx    context.Context
	stalls *stall.Detector
	// changes is woken after each transition, and whenever an input of this package changes that has no signal of its own.
	changes latch.Changes
	// acceptsOffers is that of state.Phase. Each message from another node reads it, and a stall need not be noticed for it.
	acceptsOffers atomic.Bool

	mu    sync.Mutex // guards the fields below; no other lock of the node is taken under it
	state phase.State
	// round ends with state.Round.
	round    context.Context
	endRound context.CancelFunc
	journals *journals
	// stallCount is the number of stalls that state has seen, the last one at stalledAt.
	stallCount       uint64
	stalledAt        time.Time
	contactChangedAt time.Time
	phaseChangedAt   time.Time
	// resumptions counts the ends of waits for phase.Phase.ServesClients.
	resumptions uint64
	// isWaking: the node has not served since its last stall.
	isWaking bool
}

func newTracker(ctx context.Context, stalls *stall.Detector, s phase.State) *tracker {
	t := &tracker{ctx: ctx, stalls: stalls, state: s, journals: newJournals(ctx), contactChangedAt: time.Now()}
	t.round, t.endRound = context.WithCancel(ctx)
	return t
}

// snapshot is a tracker at one moment.
type snapshot struct {
	phase.State
	round                       context.Context
	journals                    *journals
	stalledAt, contactChangedAt time.Time
	phaseChangedAt              time.Time
	resumptions                 uint64
	isWaking                    bool
}

func (t *tracker) current() snapshot {
	t.lock()
	defer t.mu.Unlock()
	return snapshot{t.state, t.round, t.journals, t.stalledAt, t.contactChangedAt, t.phaseChangedAt, t.resumptions, t.isWaking}
}

// lock takes mu, and then looks for a stall. After a stall, any goroutine may be the first to run.
func (t *tracker) lock() {
	t.mu.Lock()
	if n := t.stalls.Count(); n != t.stallCount {
		t.stallCount, t.isWaking = n, true
		t.stalledAt, t.contactChangedAt = time.Now(), time.Now()
		t.adopt(t.state.Step(phase.Stalled))
	}
}

// watchStalls runs until the node stops.
func (t *tracker) watchStalls() {
	for {
		stalled := t.stalls.Next()
		t.current()
		select {
		case <-stalled:
		case <-t.ctx.Done():
			return
		}
	}
}

func (t *tracker) step(e phase.Event) phase.Actions {
	t.lock()
	defer t.mu.Unlock()
	return t.adopt(t.state.Step(e))
}

// changeContact is step for an event that gives the members another netsplit_grace to find each other.
func (t *tracker) changeContact(e phase.Event) {
	t.lock()
	defer t.mu.Unlock()
	t.contactChangedAt = time.Now()
	t.adopt(t.state.Step(e))
}

func (t *tracker) answer(round uint32, e phase.Event) phase.Actions {
	t.lock()
	defer t.mu.Unlock()
	return t.adopt(t.state.Answer(round, e))
}

// adopt makes the result of a transition the state. mu is held.
func (t *tracker) adopt(next phase.State, actions phase.Actions) phase.Actions {
	if next.Round != t.state.Round {
		t.endRound()
		t.round, t.endRound = context.WithCancel(t.ctx)
	}
	if actions.Has(phase.ForgetJournals) {
		t.journals.forget()
		t.journals = newJournals(t.ctx)
	}
	if actions.Has(phase.ResumeService) {
		t.resumptions++
		t.isWaking = false
	}
	if next.Phase != t.state.Phase {
		t.phaseChangedAt = time.Now()
	}
	t.state = next
	t.acceptsOffers.Store(next.Phase.AcceptsOffers())
	t.changes.Wake()
	return actions
}
