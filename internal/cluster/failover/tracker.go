package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
)

// tracker holds the phase.State of this node, and is the only place where that state changes. It adds what package phase leaves out: a
// lock, the times of events, and contexts that end when a question is outdated.
//
// A transition returns actions. The tracker performs ForgetJournals itself, because that never waits. It returns the others to its
// caller, which performs them without the lock.
type tracker struct {
	ctx    context.Context
	stalls *monotonic.StallDetector
	// changes is woken after each transition, and whenever an input of this package changes that has no signal of its own.
	changes latch.Changes
	// acceptsOffers is that of state.Phase. Each message from another node reads it, and a stall need not be noticed for it.
	acceptsOffers atomic.Bool

	mu sync.Mutex // guards the fields below; no other lock of the node is taken under it
	// state changes only in adopt, which keeps the other fields in step with it.
	state phase.State
	// round ends when state.Round changes. That interrupts the search for an answer that the state machine would ignore.
	round    context.Context
	endRound context.CancelFunc
	// journals has only reports that were requested after the last change of contact. It is replaced instead of cleared, so a late
	// answer goes to the old value, which nobody reads.
	journals *journals
	// stallCount is the number of stalls that state has seen, the last one at stalledAt. lock makes it equal to the detector's count,
	// so no caller sees a phase from before a stall.
	stallCount uint64
	stalledAt  time.Time
	// contactChangedAt is the time from which netsplit_grace counts in askMembers. It is never before stalledAt.
	contactChangedAt time.Time
	// phaseChangedAt serves only the report of waits. No decision depends on it.
	phaseChangedAt time.Time
	// resumptions counts the ends of waits for phase.Phase.ServesClients. A caller that reads the same number twice, in phases that
	// serve, knows that the node has not had to catch up in between.
	resumptions uint64
	// isWaking: the node has not served since its last stall.
	isWaking bool
}

func newTracker(ctx context.Context, stalls *monotonic.StallDetector, s phase.State) *tracker {
	t := &tracker{ctx: ctx, stalls: stalls, state: s, journals: newJournals(ctx), contactChangedAt: time.Now()}
	t.round, t.endRound = context.WithCancel(ctx)
	return t
}

// snapshot is a consistent copy of a tracker's fields. A goroutine that looks for the answer to a question keeps the snapshot with that
// question, so that tracker.answer can ignore the answer if another round has begun.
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

// lock takes mu, and then applies the event Stalled if the process has stalled since the last call. When a frozen process continues, any
// goroutine may run first. Checking here makes sure that none of them acts on the phase from before the stall.
func (t *tracker) lock() {
	t.mu.Lock()
	if n := t.stalls.Count(); n != t.stallCount {
		t.stallCount, t.isWaking = n, true
		t.stalledAt, t.contactChangedAt = time.Now(), time.Now()
		t.adopt(t.state.Step(phase.Stalled))
	}
}

// watchStalls notices a stall even if no other goroutine asks for the phase. It runs until the node stops.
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

// adopt makes the result of a transition the state. The caller has locked mu.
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

// answerQuestions moves this node through its phases, until the node stops. Each phase has a question, such as "Has the holder
// reported?". The function for that question blocks until it has the answer or the round ends, and passes the answer to the state
// machine. After an ordinary start, the questions are AskStore, AskMembers, AskQueues and AskHolder, in that order.
func (f *Failover) answerQuestions() {
	for f.cfg.Context().Err() == nil {
		s := f.tracker.current()
		switch s.Question {
		case phase.AskStore:
			f.askStore(s)
		case phase.AskMembers:
			f.askMembers(s)
		case phase.AskQueues:
			f.askQueues(s)
		case phase.AskHolder:
			f.askHolder(s)
		case phase.AskTimer:
			f.askTimer(s)
		case phase.NoQuestion:
			if s.Phase.DispatchesStoredJobs() {
				f.rememberRelease(s.round)
			}
		}
		// An answer begins a new round, and so does any event that outdates the question. Until then, there is nothing to ask.
		<-s.round.Done()
	}
}

func (f *Failover) answer(s snapshot, e phase.Event) { f.perform(f.tracker.answer(s.Round, e)) }

// perform carries out the actions that the tracker leaves to its caller.
func (f *Failover) perform(actions phase.Actions) {
	if actions.Has(phase.ReleaseJobs) {
		f.releaseJobs()
	}
	if actions.Has(phase.BypassHeldJobs) {
		f.bypassHeldJobs()
	}
	if actions.Has(phase.ReleaseMessages) {
		f.cfg.AddTask(f.cfg.Sessions.ReleaseMessages)
	}
	if actions.Has(phase.ResumeService) {
		f.cfg.Groups.Wake()
	}
}

// askStore waits until the holder has compared this node's store with the replica. If an operator has set reassign_after, the node stops
// waiting for an absent holder after that time.
func (f *Failover) askStore(s snapshot) {
	f.cfg.Go(func() {
		if f.awaitEndOfWithholding(s.round, f.cfg.Settings.HasChosenReassignAfter) {
			f.cfg.Primary.WaiveHolder()
		}
	})
	if f.cfg.Primary.AwaitChecked(s.round) == nil {
		f.answer(s, phase.Compared)
	}
}

// askMembers waits until the members' journals are merged, or until the node knows that it has to serve without them.
func (f *Failover) askMembers(s snapshot) {
	var verdict phase.Event
	// The time limit is an input of the verdict, and does not end the wait by itself: a merge that has begun may take any time.
	deadline := s.contactChangedAt.Add(f.cfg.Grace)
	timeout := time.AfterFunc(time.Until(deadline), f.tracker.changes.Wake)
	defer timeout.Stop()
	isDecided := f.awaitChange(s.round, func() bool {
		survey := f.surveyMembers(s.journals)
		survey.HasTimedOut = !time.Now().Before(deadline)
		verdict = s.Judge(survey)
		return verdict != phase.NoEvent
	})
	if isDecided && f.cfg.Primary.AwaitChecked(s.round) == nil { // a holder that has just returned may know of finished jobs
		f.answer(s, verdict)
	}
}

// askQueues waits until the queues and connections of this node agree with the merged metadata. Each change of the metadata has queued a
// task for that, and tasks run in order, so it is enough to wait for one more.
func (f *Failover) askQueues(s snapshot) {
	f.cfg.Meta.AwaitObserved()
	done := make(chan struct{})
	f.cfg.AddTask(func() { close(done) })
	select {
	case <-done:
		f.answer(s, phase.Reconciled)
	case <-s.round.Done():
	}
}

// askTimer runs while the node withholds its stored work because its holder is absent. It waits for reassign_after, which is as long as
// the holder would wait for this node. If that setting has its default, the time releases only the segments whose jobs may all repeat.
// The other jobs wait until the holder returns or is accounted for, or until an operator releases them.
func (f *Failover) askTimer(s snapshot) {
	if !f.awaitEndOfWithholding(s.round, func() bool { return true }) {
		return
	}
	isReleased := func() bool { return f.report.isWaived.Load() || !f.needsProofOfHolder() }
	if !isReleased() {
		if err := f.cfg.Groups.ReleaseRepeatable(s.round); err != nil && s.round.Err() == nil {
			f.cfg.Log.Warn("could not read the held jobs, so those of QoS 1 keep waiting too; check the disk", "error", err)
		}
	}
	if f.awaitEndOfWithholding(s.round, isReleased) {
		f.answer(s, phase.Overdue)
	}
}

// needsProofOfHolder reports whether held jobs of QoS 0 and 2 have to keep waiting after reassign_after. They need not if an operator has
// set that time, or if the absent holder is accounted for.
func (f *Failover) needsProofOfHolder() bool {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	absent := f.findAwaited(r, f.cfg.Port.IsUp)
	return !f.cfg.Settings.HasChosenReassignAfter() && f.contacts.findVerdict(absent) != phase.Accounted
}

// awaitEndOfWithholding waits until the time of findEndOfWithholding has come and applies returns true. It returns false if ctx ends
// first.
func (f *Failover) awaitEndOfWithholding(ctx context.Context, applies func() bool) bool {
	for {
		changed := f.tracker.changes.Next() // the setting may change
		var timeout <-chan time.Time
		if applies() {
			timeout = time.After(time.Until(f.findEndOfWithholding()))
		}
		select {
		case <-timeout:
			return true
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

func (f *Failover) findEndOfWithholding() time.Time {
	if f.report.isWaived.Load() {
		return f.cfg.Started
	}
	return f.cfg.Started.Add(f.cfg.Settings.ReassignAfter())
}

// awaitChange checks a condition after each change of the phase, the metadata or a link. It returns false if ctx ends first.
func (f *Failover) awaitChange(ctx context.Context, holds func() bool) bool {
	return latch.AwaitAny(ctx, [3]*latch.Changes{&f.tracker.changes, f.cfg.Meta.Changes(), f.cfg.Port.Changes()}, holds)
}
