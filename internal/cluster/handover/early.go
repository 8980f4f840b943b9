package handover

import (
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Pages arrive in the order of their tickets. The queue therefore sends its entries up to the frontier, which is the time that all
// sources have reached, except for those that are skipped.

// wantedPause replaces the pause of a transfer while the messages of a connected client wait for it.
const wantedPause = 500 * time.Millisecond

// MaxStall is the time without any progress after which the order no longer waits for a node that the cluster still counts on, such as
// one whose disk fails.
const MaxStall = 30 * time.Second

// endOfTime is later than every ticket.
const endOfTime = ticket.Time(math.MaxUint64)

// patience says whether early messages wait for a source. To skip a source is to stop waiting, which gives up the order.
type patience uint8

const (
	sourceAwaited patience = iota
	// sourceAbsent is skipped until it is expected again.
	sourceAbsent
	// sourceStalled is skipped until it hands over a further page.
	sourceStalled
)

// reading is how far a transfer has read one source. It is guarded by Receiver.mu.
type reading struct {
	// merged is the time up to which the entries of the source are no longer in doubt. It is endOfTime after the last page. A page from
	// a replica that may be outdated does not raise it.
	merged ticket.Time
	// reached is the end of the last page, outdated or not. Entries up to that time do not wait for this source. It does not become
	// endOfTime, because a source can have more than its replica.
	reached  ticket.Time
	patience patience
	// idleSince is the time from which messages have waited without progress, or zero.
	idleSince time.Time
}

// FindAwaited returns a source that is not skipped and may have an entry that is older than a ticket, or 0.
func (r *Receiver) FindAwaited(id message.SessionID, issued ticket.Time) message.NodeID {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || len(s.Sources) == 0 || s.Owner != r.cfg.Self || !s.IsConnected() {
		return 0
	}
	t := r.findTransfer(s)
	if t == nil { // a merge of the metadata has added the sources, and their transfer is about to begin
		return findNode(listSources(s, r.cfg.Self), r.cfg.Failover.IsExpected)
	}
	return findNode(t.listUndrained(s), func(node message.NodeID) bool { return t.judgeSource(s, node, issued) })
}

func findNode(nodes []message.NodeID, match func(message.NodeID) bool) message.NodeID {
	if i := slices.IndexFunc(nodes, match); i >= 0 {
		return nodes[i]
	}
	return 0
}

// judgeSource reports whether the entry with a ticket time has to wait for a source. As a side effect, it skips a source that cannot
// answer or has made no progress for MaxStall, and counts that decision.
func (t *transfer) judgeSource(s *state.Session, node message.NodeID, issued ticket.Time) (isAwaited bool) {
	cfg := &t.r.cfg
	if !s.AwaitsNode(node) && !cfg.Nodes.IsUp(node) { // its replica was merged
		return false
	}
	replica, hasReplica := FindReplica(cfg.Metadata, node)
	isExpected, canReadReplica := cfg.Failover.IsExpected(node), hasReplica && cfg.isReachable(replica.Holder)
	t.r.mu.Lock()
	at := t.readings[node]
	before := at.patience
	if issued > at.reached {
		isReadingReplica := before == sourceAwaited && t.answeredAt[node].IsZero()
		willBeTakenOver := replica.IsExact() && !t.lacksReplica[node] // its holder refuses until it has lost the source too
		expectsReplica := canReadReplica && (isReadingReplica || willBeTakenOver)
		at.updatePatience(isExpected || expectsReplica)
		t.readings[node] = at
	}
	t.r.mu.Unlock()
	if before == sourceAwaited && at.patience != sourceAwaited {
		cfg.Failover.CountYield(node)
	}
	return issued > at.reached && at.patience == sourceAwaited
}

func (at *reading) updatePatience(mayAnswer bool) {
	switch {
	case !mayAnswer:
		at.patience, at.idleSince = sourceAbsent, time.Time{}
	case at.idleSince.IsZero():
		at.patience, at.idleSince = sourceAwaited, time.Now()
	case time.Since(at.idleSince) >= MaxStall:
		at.patience = sourceStalled
	}
}

// advanceFrontier follows the merge of a page. A page that may be outdated orders the messages, but ends no doubt about them.
func (t *transfer) advanceFrontier(node message.NodeID, page *queue.Page, mayBeOutdated bool) {
	merged := page.Span.Until
	if page.IsLast {
		merged = endOfTime
	}
	if !mayBeOutdated {
		t.changeReading(node, func(at *reading) { at.merged = max(at.merged, merged) })
	}
	if s, ok := t.findKnownSession(); ok { // first, or a newer entry would pass those that are still in doubt
		sources := slices.Concat(t.listAwaited(s), t.r.listSilent(s, t.listDrained()))
		t.r.cfg.Queues.SetMerged(t.id, t.findMerged(sources), t.r.cfg.isCurrent(s))
	}
	t.changeReading(node, func(at *reading) {
		if page.Span.Until > at.reached { // a transfer that keeps starting over makes no progress
			*at = reading{merged: at.merged, reached: page.Span.Until}
		}
	})
	t.r.cfg.Queues.Wake(t.id)
}

func (t *transfer) changeReading(node message.NodeID, change func(*reading)) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	at := t.readings[node]
	change(&at)
	t.readings[node] = at
}

// findMerged returns the time up to which all of some sources are merged.
func (t *transfer) findMerged(sources []state.Source) ticket.Time {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	merged := endOfTime
	for _, src := range sources {
		merged = min(merged, t.readings[src.Node].merged)
	}
	return merged
}

// isHolding reports whether messages wait for a source.
func (t *transfer) isHolding() bool {
	missing := t.listMissing()
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	return slices.ContainsFunc(missing, func(node message.NodeID) bool {
		since := t.readings[node].idleSince
		return !since.IsZero() && time.Since(since) < MaxStall
	})
}

// countWithheld counts, once for each process, that the order has yielded: this node serves a session after its start, while stored
// messages of that session wait for the absent holder.
func (r *Receiver) countWithheld(q *queue.Queue) {
	if !r.cfg.Failover.MayHaveSources() {
		return
	}
	if info := q.Info(); info.Pending+info.Inflight > 0 {
		own, _ := r.cfg.Metadata.Replica(r.cfg.Self)
		r.withheldOnce.Do(func() { r.cfg.Failover.CountYield(own.Holder) })
	}
}
