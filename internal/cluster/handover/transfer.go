package handover

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// transferState is the progress of a transfer. Before the transfer the session is expected: this node owns it and has
// not opened its queue. After it the session is complete.
type transferState int

const (
	// fetching: the sources are being asked for the first time. A client that connects waits for at most remote_enqueue_timeout.
	fetching transferState = iota
	// incomplete: a source did not answer. It is asked again after a pause, or
	// when a node is reachable again. The client is served.
	incomplete
	// awaitingReturn is like incomplete, but all sources that are left were fetched from their replicas.
	awaitingReturn
)

// transfer fetches the messages of one session from all its sources, for one registration of the
// session. It ends when no source is left, or when the session has another registration.
type transfer struct {
	r     *Receiver
	id    message.SessionID
	epoch message.Epoch
	stop  context.CancelFunc
	asked chan firstAnswers // receives one value, once every source was asked
	// almostDone is closed if the only step left is to remove the last source from the metadata. A waiting client is then served.
	almostDone latch.Latch
	// stored is closed after the first attempt that did not fail at this node's store, or at the end of the transfer.
	stored latch.Latch
	// progress is woken when stored is closed, and when listMissing may have another result.
	progress latch.Changes

	// The fields below are guarded by Receiver.mu.

	state transferState
	// incompleteSince is the time at which state last became incomplete.
	incompleteSince time.Time
	// answeredAt has the time of the last answer of each source that was asked. It is zero while a request is running.
	answeredAt map[message.NodeID]time.Time
	// hasInbound has the sources whose first page is merged. That page has the packet identifiers of the QoS 2 messages that the client
	// has published.
	hasInbound map[message.NodeID]bool
	// linkedAt is the last time at which ExpectsInbound saw a link to each source.
	linkedAt map[message.NodeID]time.Time
	// lacksReplica has the sources for which the last attempt found no usable replica.
	lacksReplica map[message.NodeID]bool
	// readings has the progress of each source, which decides whether a message is early.
	readings map[message.NodeID]reading
	// drained has the sources that have handed over all their messages. They may still be listed in the metadata.
	drained []message.NodeID
	// hasAsked says that every source was asked once, so a waiting client has been served or is about to be.
	hasAsked bool
	// isOutdated says that the metadata or a source has changed while the sources were being asked for the first time. They are then asked
	// again before the client is served.
	//
	// Invariant: hasAsked and isOutdated are never both true.
	isOutdated bool
}

// firstAnswers is the result of asking all sources of a session once.
type firstAnswers struct {
	missing []message.NodeID // sources whose pull has failed, there or here, so they may still have messages
	ended   bool             // the client had ended the session on its former node
	// storeErr is set if a source is missing because this node could not store its messages.
	storeErr error
	// onlyRemoved: all sources that are left were removed from the cluster.
	onlyRemoved bool
	// onlyCopied: all sources that are left were fetched from their replicas.
	onlyCopied bool
}

// err returns ErrEnded if the session has ended, and otherwise nil.
func (a firstAnswers) err() error {
	if a.ended {
		return ErrEnded
	}
	return nil
}

// The pause before failed sources are asked again. It doubles each time, and ends early when a node
// is reachable again.
const (
	firstPause = 2 * time.Second
	maxPause   = 2 * time.Minute
)

// storePoll is the time between two looks at a store that refuses messages.
const storePoll = 50 * time.Millisecond

// countIncomplete returns the number of sessions that still have a source after all were asked.
func (r *Receiver) countIncomplete() (n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.transfers {
		if t.state == incomplete {
			n++
		}
	}
	return n
}

// findTransfer returns the transfer for the present registration of a session, or nil.
func (r *Receiver) findTransfer(s *state.Session) *transfer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.transfers[s.ID]; t != nil && s.HasEpoch(t.epoch) {
		return t
	}
	return nil
}

// Start starts to fetch the messages of a session of this node, in the background. It replaces a
// running transfer of the session, so a hand-over has one transfer for each registration. Without sources the
// transfer ends at once.
func (r *Receiver) Start(id message.SessionID, epoch message.Epoch) *transfer {
	ctx, cancel := context.WithCancel(r.ctx)
	t := &transfer{r: r, id: id, epoch: epoch, stop: cancel, asked: make(chan firstAnswers, 1), state: fetching}
	t.answeredAt, t.hasInbound = map[message.NodeID]time.Time{}, map[message.NodeID]bool{}
	t.readings = map[message.NodeID]reading{}
	t.linkedAt, t.lacksReplica = map[message.NodeID]time.Time{}, map[message.NodeID]bool{}
	r.mu.Lock()
	if s, ok := r.cfg.Metadata.Session(id); ok && s.HasEpoch(epoch) { // otherwise t ends at once, and must not stop that of a later registration
		if old := r.transfers[id]; old != nil {
			old.stop()
		}
		r.transfers[id] = t
	}
	r.mu.Unlock()
	r.cfg.Tasks.Go(func() {
		defer t.end()
		t.run(ctx)
	})
	return t
}

// end removes the transfer, unless another one has replaced it.
func (t *transfer) end() {
	t.stop()
	t.markStored()
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if t.r.transfers[t.id] == t {
		delete(t.r.transfers, t.id)
	}
}

// run asks all sources until each one is removed from the session, or the session has another
// registration.
func (t *transfer) run(ctx context.Context) {
	pause := firstPause
	for {
		answers, retried, isOver := t.askUntilCurrent(ctx, pause == firstPause)
		t.reportAsked(answers)
		if isOver || ctx.Err() != nil { // ctx ends if the transfer is replaced or cancelled, or if the node stops
			return
		}
		if answers.onlyRemoved && t.endUnlessWoken(retried) {
			return
		}
		t.becomeIncomplete(answers)
		if slices.ContainsFunc(answers.missing, t.r.cfg.Nodes.IsUp) {
			pause = min(pause, 2*firstPause) // nothing announces that a disk works again
		}
		if wasWoken := t.awaitRetry(ctx, answers, retried, pause); wasWoken {
			pause = firstPause // the node may not be the missing source
		} else {
			pause = backoff.Next(pause, firstPause, maxPause)
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// askUntilCurrent asks all sources, and again if the answers are outdated. retried is closed by any Retry since the last
// questions began. isOver reports that nothing is left to fetch, or that the session has another registration.
func (t *transfer) askUntilCurrent(ctx context.Context, first bool) (_ firstAnswers, retried <-chan struct{}, isOver bool) {
	for {
		s, ok := t.r.cfg.Metadata.Session(t.id)
		if !ok || s.Owner != t.r.cfg.Self || !s.HasEpoch(t.epoch) {
			return firstAnswers{}, nil, true
		}
		if len(s.Sources) > 0 {
			t.r.watchOnce.Do(t.r.watchReplicas)
		}
		retried = t.r.nextRetry() // before the questions, or a node that returns during them would be missed
		answers, complete := t.askSources(ctx, s, first)
		if isCurrent := t.finishAsking(); isCurrent {
			return answers, retried, complete
		}
	}
}

// awaitRetry waits until the missing sources are to be asked again. It reports whether Retry has ended the pause.
func (t *transfer) awaitRetry(ctx context.Context, a firstAnswers, retried <-chan struct{}, pause time.Duration) (wasWoken bool) {
	isStoreWorking := func() bool { return t.r.cfg.Txns.Admit() == nil }
	if a.storeErr != nil && !isStoreWorking() { // new messages would overtake as soon as the store works again
		cadence.Await(ctx, storePoll, isStoreWorking)
		return false
	}
	for left := pause; left > 0; {
		step := left
		if pause == firstPause || t.isHolding() || slices.ContainsFunc(a.missing, t.r.cfg.Failover.IsExpected) { // a message may begin to wait at any time
			step = min(left, wantedPause)
		}
		select {
		case <-retried:
			return true
		case <-time.After(step):
		case <-ctx.Done():
		}
		if ctx.Err() != nil || t.isHolding() {
			break
		}
		left -= step
	}
	return false
}

// finishAsking records that every source was asked, unless the answers are outdated.
func (t *transfer) finishAsking() (isCurrent bool) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.hasAsked, t.isOutdated = !t.isOutdated, false
	return t.hasAsked
}

// outdate has the sources asked again before a waiting client is served. It returns false if it is too late for that.
func (t *transfer) outdate() (isInTime bool) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.isOutdated = !t.hasAsked
	return t.isOutdated
}

// Restart is Start after a change of a session's sources. It keeps a transfer for which a client may be waiting, because
// that client would otherwise be served without its messages.
func (r *Receiver) Restart(s *state.Session) {
	if t := r.findTransfer(s); t == nil || !t.outdate() {
		r.Start(s.ID, s.Epoch)
	}
}

// endUnlessWoken ends a transfer that could only wait for removed nodes, which may never return. If one does, FetchFrom calls Retry,
// and starts a transfer for each session that has none. After a Retry, this transfer must therefore continue, because FetchFrom may
// have found it and started no other.
func (t *transfer) endUnlessWoken(retried <-chan struct{}) (hasEnded bool) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	select {
	case <-retried:
		return false
	default:
	}
	if t.r.transfers[t.id] == t {
		delete(t.r.transfers, t.id)
	}
	return true
}

// nextRetry returns the channel that the next Retry closes.
func (r *Receiver) nextRetry() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.retried.Next()
}

// becomeIncomplete follows each attempt after which a source is left. The state lasts during further attempts.
func (t *transfer) becomeIncomplete(a firstAnswers) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if t.state != incomplete {
		t.incompleteSince = time.Now()
	}
	t.state = incomplete
	if a.onlyCopied {
		t.state = awaitingReturn
	}
}

// reportAsked sends the first answers to the registration that waits for them. It does not block, and
// only the first call has a receiver.
func (t *transfer) reportAsked(a firstAnswers) {
	select {
	case t.asked <- a:
	default:
	}
	if a.storeErr == nil {
		t.markStored()
	}
}

func (t *transfer) markStored() {
	t.stored.Close()
	t.progress.Wake()
}
