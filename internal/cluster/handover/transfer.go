package handover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// transferState is the progress of a transfer. Before the transfer the session is expected: this node owns it and has
// not opened its queue (opening.go). After it the session is complete.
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

	// The fields below are guarded by Receiver.mu.

	state transferState
	// answeredAt has the sources that were asked. The time is zero until the answer.
	answeredAt map[message.NodeID]time.Time
	hasInbound map[message.NodeID]bool // see recordInbound
	// drained are the sources that have handed over all their messages.
	drained  []message.NodeID
	hasAsked bool // every source was asked once
	// isOutdated: the metadata or a source has changed while the sources were being asked, so they are asked again.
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
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if t.r.transfers[t.id] == t {
		delete(t.r.transfers, t.id)
	}
}

// run asks all sources until each one is removed from the session, or the session has another
// registration.
func (t *transfer) run(ctx context.Context) {
	defer t.reportAsked(firstAnswers{})
	for pause := firstPause; ; pause = backoff.Next(pause, firstPause, maxPause) {
		var nodeBack <-chan struct{}
		var answers firstAnswers
		var complete bool
		for isAsked := false; !isAsked; isAsked = t.finishAsking() {
			s, ok := t.r.cfg.Metadata.Session(t.id)
			if !ok || s.Owner != t.r.cfg.Self || !s.HasEpoch(t.epoch) {
				return
			}
			nodeBack = t.r.nextRetry()
			answers, complete = t.askSources(ctx, s, pause == firstPause)
		}
		t.reportAsked(answers)
		if ctx.Err() != nil { // replaced by another transfer, cancelled, or the node stops
			return
		}
		if complete || answers.onlyRemoved && t.endUnlessWoken(nodeBack) {
			return
		}
		if t.becomeIncomplete(answers); slices.ContainsFunc(answers.missing, t.r.cfg.Nodes.IsUp) {
			pause = min(pause, 2*firstPause) // nothing announces that a disk works again
		}
		if answers.storeErr != nil && t.r.cfg.Txns.Admit() != nil { // new messages would overtake as soon as the store works again
			cadence.Await(ctx, storePoll, func() bool { return t.r.cfg.Txns.Admit() == nil })
			continue
		}
		select {
		case <-time.After(pause):
		case <-nodeBack: // the node may not be the missing source
			pause = firstPause / 2

		case <-ctx.Done():
			return
		}
	}
}

// finishAsking records that every source was asked, unless the answers are outdated.
func (t *transfer) finishAsking() bool {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.hasAsked, t.isOutdated = !t.isOutdated, false
	return t.hasAsked
}

// outdate has the sources asked again before a waiting client is served. It returns false if it is too late for that.
func (t *transfer) outdate() bool {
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

// endUnlessWoken ends a transfer that could only wait for removed nodes, which may never return. FetchFrom
// starts a new one if they do. It returns false if FetchFrom may have counted on this transfer.
func (t *transfer) endUnlessWoken(nodeBack <-chan struct{}) bool {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	select {
	case <-nodeBack:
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
	return r.nodeBack.Next()
}

// becomeIncomplete follows each attempt after which a source is left. The state lasts during further attempts.
func (t *transfer) becomeIncomplete(a firstAnswers) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if t.state = incomplete; a.onlyCopied {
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
}

// askSources asks all sources at the same time, which the merge allows. complete reports that nothing is left to fetch.
func (t *transfer) askSources(ctx context.Context, s *state.Session, first bool) (a firstAnswers, complete bool) {
	r, nodes := t.r, listSources(s, t.r.cfg.Self)
	results, errs := make([]sourceState, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { results[i], errs[i] = t.askWhenSteady(ctx, s, node, first) })
	}
	asking.Wait()
	complete, a.onlyRemoved, a.onlyCopied = true, true, true
	for i, node := range nodes {
		isDone, isCopied := errs[i] == nil && results[i] == deleted, results[i] == copied
		isRemoved := errors.Is(errs[i], errSourceRemoved) || isCopied && !r.isMember(node) && !r.cfg.Nodes.HasAddress(node)
		complete, a.onlyRemoved = complete && isDone, a.onlyRemoved && (isDone || isRemoved)
		a.onlyCopied, a.ended = a.onlyCopied && (isDone || isCopied), a.ended || results[i] == ended
		if errors.Is(errs[i], msgstore.ErrUnavailable) {
			a.storeErr = errs[i]
		}
	}
	a.missing = t.listMissing()
	if t.releaseDoubtful(); t.removeOwnStays(ctx) != nil {
		complete, a.onlyRemoved = false, false
	}
	return a, complete
}

// askWhenSteady is askSource, and has all sources asked again if this one has stopped or returned meanwhile.
func (t *transfer) askWhenSteady(ctx context.Context, s *state.Session, node message.NodeID, first bool) (sourceState, error) {
	t.recordAnswer(node, time.Time{})
	defer func() { t.recordAnswer(node, time.Now()) }()
	cfg := &t.r.cfg
	before := cfg.Failover.AwaitSteady(ctx, node)
	result, err := t.askSource(ctx, s, node)
	if err == nil || cfg.Failover.AwaitSteady(ctx, node) != before && t.outdate() {
		return result, err
	}
	if t.r.failures.Inc(); first && ctx.Err() == nil && !errors.Is(err, errSourceRemoved) {
		cfg.Logger.Warn("some queued messages of a session cannot be fetched now from the node that previously owned the session; "+
			"retrying", "client", t.id.String(), "node", cfg.nameOf(node), "error", err)
	}
	return result, err
}

// releaseDoubtful releases the messages that no awaited source can have delivered.
func (t *transfer) releaseDoubtful() {
	if s, ok := t.findKnownSession(); ok {
		t.r.cfg.Queues.SetMissing(t.id, findSourcesUntil(t.listAwaited(s), t.r.cfg.Self), t.r.cfg.isCurrent(s))
	}
}

// removeOwnStays removes the earlier stays of this node from the sources, because their messages are here. A stay whose replica was used
// is kept for the remaining merges, to which it shows the split brain.
func (t *transfer) removeOwnStays(ctx context.Context) error {
	s, ok := t.findKnownSession()
	if !ok {
		return nil
	}
	if _, wasCopied := s.CopiedFrom(t.r.cfg.Self); wasCopied && len(t.listAwaited(s)) > 0 {
		return nil
	}
	return t.r.removeSource(ctx, s, t.r.cfg.Self)
}

// findKnownSession returns false if the session has another registration, or may have sources that the metadata lacks.
func (t *transfer) findKnownSession() (*state.Session, bool) {
	s, ok := t.r.cfg.Metadata.Session(t.id)
	return s, ok && s.HasEpoch(t.epoch) && !t.r.cfg.Failover.MayHaveSources()
}

// listAwaited returns the missing stays on members, and on removed nodes with a replica.
func (t *transfer) listAwaited(s *state.Session) []state.Source {
	undrained := t.undrained(s)
	return slices.DeleteFunc(slices.Clone(s.Sources), func(src state.Source) bool {
		return src.Copied || !slices.Contains(undrained, src.Node) || !t.r.isMember(src.Node) && !t.r.hasReplica(src.Node)
	})
}

// Reasons for which a source is not asked.
var (
	errSourceDown    = errors.New("the node is down")
	errSourceRemoved = errors.New("the node was removed from the cluster")
)

// askSource fetches the messages of one source, or those in its replica.
func (t *transfer) askSource(ctx context.Context, s *state.Session, node message.NodeID) (sourceState, error) {
	r := t.r
	if r.cfg.Nodes.IsUp(node) {
		if last, err := t.pullWhileUp(ctx, s, node); err == nil || r.cfg.Nodes.IsUp(node) || !r.hasReplica(node) {
			return last, err
		}
	}
	switch err := r.askReplica(ctx, s.ID, node); {
	case err == nil:
		return copied, nil
	case !errors.Is(err, errNoReplica) && !r.cfg.Nodes.IsUp(node): // its link may have come up while the holder was asked
		return missing, err
	}
	switch m, isMember := r.cfg.Metadata.Member(node); {
	case !isMember && !r.cfg.Nodes.HasAddress(node):
		return missing, errSourceRemoved
	case isMember && !m.Up:
		return missing, errSourceDown
	}
	return t.pullQueue(ctx, s, node)
}

// markDrained records that a source has handed over all its messages.
func (t *transfer) markDrained(node message.NodeID) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if !slices.Contains(t.drained, node) {
		t.drained = append(t.drained, node)
	}
}

// undrained returns the sources of a session that have not handed over all their messages. Those of this node
// are here already.
func (t *transfer) undrained(s *state.Session) (missing []message.NodeID) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	for _, src := range s.Sources {
		q, _ := s.CopiedFrom(src.Node)
		if src.Node != t.r.cfg.Self && !slices.Contains(t.drained, src.Node) && !(src.Copied && q.Exact) {
			missing = append(missing, src.Node)
		}
	}
	return missing
}

// listMissing is undrained for the present sources.
func (t *transfer) listMissing() []message.NodeID {
	if s, ok := t.r.cfg.Metadata.Session(t.id); ok {
		return t.undrained(s)
	}
	return nil
}

func (r *Receiver) isMember(node message.NodeID) bool {
	_, ok := r.cfg.Metadata.Member(node)
	return ok
}
