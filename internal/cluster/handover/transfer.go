package handover

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// transferState is the progress of a transfer. Before the transfer the session is expected: this node owns it and has
// not opened its queue (opening.go). After it the session is complete.
type transferState int

const (
	// fetching: the sources are being asked for the first time. New messages wait behind theirs, and so does a client that
	// connects, for at most Config.Timeout.
	fetching transferState = iota
	// incomplete: a source did not answer, or may still get messages. It is asked again after a pause, or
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
	retry chan struct{}     // capacity 1: ends the pause of this transfer only

	// The fields below are guarded by Receiver.mu.

	state    transferState
	requests []request // to the sources while fetching, in the order of time
	// drained are the sources that have handed over all their messages, though further ones may still
	// reach them.
	drained []message.NodeID
	// hasAsked: every source was asked once. isAbandoned: the client gave up before that.
	hasAsked, isAbandoned bool
	// isOutdated: the metadata or a source has changed while the sources were being asked, so they are asked again.
	isOutdated bool
}

// firstAnswers is the result of asking all sources of a session once.
type firstAnswers struct {
	missing []message.NodeID // sources whose pull has failed, there or here, so they may still have messages
	ended   bool             // the client had ended the session on its former node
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

func (r *Receiver) hasTransfer(id message.SessionID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.transfers[id] != nil
}

// Start starts to fetch the messages of a session of this node, in the background. It replaces a
// running transfer of the session, so a hand-over has one transfer for each registration. Without sources the
// transfer ends at once.
func (r *Receiver) Start(id message.SessionID, epoch message.Epoch) *transfer {
	ctx, cancel := context.WithCancel(r.ctx)
	t := &transfer{r: r, id: id, epoch: epoch, stop: cancel, asked: make(chan firstAnswers, 1), retry: make(chan struct{}, 1), state: fetching}
	r.mu.Lock()
	if s, ok := r.cfg.Metadata.Session(id); ok && s.HasEpoch(epoch) { // otherwise t ends at once, and must not stop that of a later registration
		if old := r.transfers[id]; old != nil {
			old.stop()
		}
		r.transfers[id] = t
	}
	r.mu.Unlock()
	r.cfg.Go(func() {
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
		var complete, isConnecting bool // a connecting client attaches, which ends the import
		for isAsked := false; !isAsked; isAsked, isConnecting = t.finishAsking() {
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
		if !isConnecting {
			t.r.cfg.Queues.EndImport(t.id)
		}
		if complete || answers.onlyRemoved && t.endUnlessWoken(nodeBack) {
			return
		}
		t.becomeIncomplete(answers)
		select {
		case <-time.After(pause):
		case <-nodeBack: // the node may not be the missing source
			pause = firstPause / 2
		case <-t.retry:
		case <-ctx.Done():
			return
		}
	}
}

// finishAsking records that every source was asked, unless the answers are outdated. It also reports whether a client is
// waiting for them.
func (t *transfer) finishAsking() (isAsked, isConnecting bool) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if t.isOutdated {
		t.isOutdated = false
		return false, false
	}
	isConnecting = t.r.registrations[t.id] > 0 && !t.isAbandoned
	t.hasAsked, t.isAbandoned = true, false
	return true, isConnecting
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
	r.mu.Lock()
	t := r.transfers[s.ID]
	r.mu.Unlock()
	if t == nil || !s.HasEpoch(t.epoch) || !t.outdate() {
		r.Start(s.ID, s.Epoch)
	}
}

// endImportAfterFetching ends the import of a session whose client has given up. If the sources are still being asked,
// the transfer ends it later, so that their remaining messages stay ahead of newer ones.
func (r *Receiver) endImportAfterFetching(id message.SessionID) {
	r.mu.Lock()
	t := r.transfers[id]
	isFetching := t != nil && !t.hasAsked
	if isFetching {
		t.isAbandoned = true
	}
	r.mu.Unlock()
	if !isFetching {
		r.cfg.Queues.EndImport(id)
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

// askSources asks each source once, and delivers the messages that no other node can deliver. complete
// reports that each source has deleted its queue, so that nothing is left to fetch.
func (t *transfer) askSources(ctx context.Context, s *state.Session, first bool) (a firstAnswers, complete bool) {
	complete, a.onlyRemoved, a.onlyCopied = true, true, true
	for i, src := range s.Sources {
		t.beginRequest(src.Node)
		before := t.r.cfg.AwaitSteady(ctx, src.Node)
		last, err := t.askSource(ctx, s, src, first && i < len(s.Sources)-1)
		if err != nil && t.r.cfg.AwaitSteady(ctx, src.Node) != before && t.outdate() {
			return a, false
		}
		isDone, isRemoved := err == nil && last == deleted, errors.Is(err, errSourceRemoved) || last == copied && !t.r.isMember(src.Node) && !t.r.cfg.HasAddress(src.Node)
		complete, a.onlyRemoved = complete && isDone, a.onlyRemoved && (isDone || isRemoved)
		a.onlyCopied = a.onlyCopied && (isDone || last == copied)
		a.ended = a.ended || last == ended
		if last == copied && !t.r.isCopiedExactly(t.id, src.Node) { // the client may know packet identifiers that the replica lacked
			a.missing = append(a.missing, src.Node)
		}
		if err != nil && src.Node != t.r.cfg.Self {
			a.missing = append(a.missing, src.Node)
			t.r.failures.Inc()
			if first && ctx.Err() == nil && !errors.Is(err, errSourceRemoved) {
				t.r.cfg.Logger.Warn("some queued messages of a session cannot be fetched now from the node that previously owned the session; "+
					"retrying", "client", t.id.String(), "node", t.r.cfg.NameOf(src.Node), "error", err)
			}
		}
	}
	if err := t.r.deliverWithheld(t.id, a.missing); err != nil {
		t.r.cfg.Logger.Error("could not store messages handed over by another node; "+
			"the transfer waits until the messages can be stored", "client", t.id.String(), "error", err)
		complete, a.onlyRemoved, a.onlyCopied = false, false, false
	}
	return a, complete
}

// Reasons for which a source is not asked.
var (
	errSourceDown    = errors.New("the node is down")
	errSourceRemoved = errors.New("the node was removed from the cluster")
)

// askSource fetches the messages of one source. With hasFurther, a source that does not answer only gets a
// third of Config.Timeout, because the client waits and further sources have to be asked.
func (t *transfer) askSource(ctx context.Context, s *state.Session, src state.Source, hasFurther bool) (sourceState, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	answered := func() bool { return true }
	if hasFurther {
		answered = time.AfterFunc(t.r.cfg.Timeout()/3, stop).Stop
	}
	defer answered()
	onAnswer := func(drained bool) {
		if src.Node != t.r.cfg.Self {
			answered()
		}
		if drained {
			t.markDrained(src.Node)
		}
	}
	if t.r.cfg.isReachable(src.Node) {
		if last, err := t.r.pullWhileUp(ctx, s, src, onAnswer); err == nil || t.r.cfg.isReachable(src.Node) || !t.r.hasReplica(src.Node) {
			return last, err
		}
	}
	switch err := t.r.askReplica(ctx, s.ID, src.Node, onAnswer); {
	case err == nil:
		return copied, nil
	case !errors.Is(err, errNoReplica) && !t.r.cfg.isReachable(src.Node): // its link may have come up while the holder was asked
		return sending, err
	}
	switch m, isMember := t.r.cfg.Metadata.Member(src.Node); {
	case !isMember && !t.r.cfg.HasAddress(src.Node):
		return sending, errSourceRemoved
	case isMember && !m.Up:
		return sending, errSourceDown
	}
	return t.r.pullQueue(ctx, s, src, onAnswer)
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

// deliverWithheld delivers withheld messages whose sources can no longer hand over a copy. It delivers
// none while a member is missing, which may have delivered them to the client.
func (r *Receiver) deliverWithheld(id message.SessionID, missing []message.NodeID) error {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || slices.ContainsFunc(missing, func(node message.NodeID) bool { return r.isMember(node) && (!s.HasSource(node) || s.AwaitsNode(node)) }) {
		return nil
	}
	return r.cfg.Queues.DeliverWithheld(id, r.isSourceRemoved(s))
}

func (r *Receiver) isMember(node message.NodeID) bool {
	_, ok := r.cfg.Metadata.Member(node)
	return ok
}

// isSourceRemoved returns a test for former owners of a session: true if no other node will pull from the
// owner. For node 0 the test covers all owners. Former members may never return, and a node that leaves
// cannot wait, so in both cases the source counts as removed; a message may then be delivered twice. A node that
// was fetched from its replica deletes those messages when it returns.
func (r *Receiver) isSourceRemoved(s *state.Session) func(message.NodeID, message.Epoch) bool {
	return func(node message.NodeID, epoch message.Epoch) bool {
		return r.leaving.Load() || !slices.ContainsFunc(s.Sources, func(src state.Source) bool {
			return (node == 0 || src.Node == node && src.Epoch == epoch) && !src.Copied && r.isMember(src.Node)
		})
	}
}
