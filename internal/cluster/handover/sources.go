package handover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// askSources asks all sources at the same time, which the merge allows. complete reports that nothing is left to fetch.
func (t *transfer) askSources(ctx context.Context, s *state.Session, first bool) (a firstAnswers, complete bool) {
	r, nodes := t.r, listSources(s, t.r.cfg.Self)
	results, errs := make([]sourceState, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { results[i], errs[i] = t.askWhenSteady(ctx, s, node, first) })
	}
	asking.Wait()
	complete = true
	a = firstAnswers{onlyRemoved: true, onlyCopied: true}
	for i, node := range nodes {
		result, err := results[i], errs[i]
		if err == nil && result == deleted {
			continue
		}
		complete = false
		isCopyOfRemoved := result == copied && !r.cfg.Metadata.IsMember(node) && !r.cfg.Nodes.HasAddress(node)
		a.onlyRemoved = a.onlyRemoved && (isCopyOfRemoved || errors.Is(err, errSourceRemoved))
		a.onlyCopied = a.onlyCopied && result == copied
		a.ended = a.ended || result == ended
		if errors.Is(err, msgstore.ErrUnavailable) {
			a.storeErr = err
		}
	}
	a.missing = t.listMissing()
	t.updateMissing()
	if err := t.removeOwnTenures(ctx); err != nil {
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
	if err == nil {
		return result, nil
	}
	if after := cfg.Failover.AwaitSteady(ctx, node); after != before && t.outdate() {
		return result, err
	}
	t.r.failures.Inc()
	if first && ctx.Err() == nil && !errors.Is(err, errSourceRemoved) {
		cfg.Logger.Warn("some queued messages of a session cannot be fetched now from the node that previously owned the session; "+
			"retrying", "client", t.id.String(), "node", cfg.Metadata.NameOf(node), "error", err)
	}
	return result, err
}

// updateMissing unblocks the messages in doubt that no awaited source can have delivered.
func (t *transfer) updateMissing() {
	s, ok := t.findKnownSession()
	if !ok {
		return
	}
	if slices.ContainsFunc(t.listUnmerged(s), t.r.isLost) { // it can still join again with its disk
		t.r.cfg.Queues.RecordSplitBrain(t.id)
	}
	t.r.cfg.Queues.SetSilent(t.id, t.r.findSilentUntil(s, t.listDrained()), t.r.cfg.isCurrent(s))
	t.r.cfg.Queues.SetMissing(t.id, findSourcesUntil(t.listAwaited(s), t.r.cfg.Self), t.r.cfg.isCurrent(s))
}

func (t *transfer) listDrained() []message.NodeID {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	return slices.Clone(t.drained)
}

// removeOwnTenures removes the earlier tenures of this node from the sources, because their messages are here.
func (t *transfer) removeOwnTenures(ctx context.Context) error {
	s, ok := t.findKnownSession()
	if !ok || !s.HasSource(t.r.cfg.Self) {
		return nil
	}
	if hadSplitBrain := t.r.recordSplitBrain(t.id); hadSplitBrain {
		// After a crash, neither the metadata nor the queue would show it.
		if err := t.r.cfg.Txns.Flush(ctx); err != nil {
			return err
		}
	}
	return t.r.removeSource(ctx, s, t.r.cfg.Self)
}

// findKnownSession returns false if the session has another registration, or may have sources that the metadata lacks.
func (t *transfer) findKnownSession() (*state.Session, bool) {
	s, ok := t.r.cfg.Metadata.Session(t.id)
	return s, ok && s.HasEpoch(t.epoch) && !t.r.cfg.Failover.MayHaveSources()
}

// listUnmerged returns the tenures for which neither the node nor its replica has handed over all messages.
func (t *transfer) listUnmerged(s *state.Session) []state.Source {
	undrained := t.listUndrained(s)
	return slices.DeleteFunc(slices.Clone(s.Sources), func(src state.Source) bool { return src.Copied || !slices.Contains(undrained, src.Node) })
}

// listAwaited returns the missing tenures on members, and on removed nodes with a replica.
func (t *transfer) listAwaited(s *state.Session) []state.Source {
	return slices.DeleteFunc(t.listUnmerged(s), t.r.isLost)
}

// isLost reports whether the messages of a source cannot be fetched any more, because its node was removed and has no usable replica.
func (r *Receiver) isLost(src state.Source) bool {
	return !r.cfg.Metadata.IsMember(src.Node) && !r.hasReplica(src.Node)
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
	switch err := t.askReplica(ctx, node); {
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
	defer t.r.cfg.Queues.Wake(t.id)
	defer t.progress.Wake()
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if !slices.Contains(t.drained, node) {
		t.drained = append(t.drained, node)
	}
}

// markAlmostDone follows the deletion of a source's queue. If the session has no other source, its client is served while the metadata
// records that, which saves it two fsyncs in a row. If that command is lost, the source is asked again and has nothing.
func (t *transfer) markAlmostDone(node message.NodeID) {
	s, ok := t.findKnownSession()
	if !ok || len(s.Sources) != 1 || !s.HasSource(node) {
		return
	}
	t.updateMissing()
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if !t.isOutdated {
		t.almostDone.Close()
	}
}

// listUndrained returns the sources of a session that have not handed over all their messages. Those of this node
// are here already.
func (t *transfer) listUndrained(s *state.Session) (missing []message.NodeID) {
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

// listMissing is listUndrained for the present sources.
func (t *transfer) listMissing() []message.NodeID {
	if s, ok := t.r.cfg.Metadata.Session(t.id); ok {
		return t.listUndrained(s)
	}
	return nil
}

// ExpectsInbound reports whether a resent QoS 2 packet should wait for a source, because that has not handed over its inbound packet
// identifiers and is likely to do so.
//
// That is the case if the source has a link or has only just lost it, even if it has failed to answer, and if its replica can be
// asked. With trustsMajority, it is also enough that the cluster considers the source up, or the holder of its exact replica.
func (r *Receiver) ExpectsInbound(id message.SessionID, trustsMajority bool) bool {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || s.Owner != r.cfg.Self {
		return false
	}
	isUp := func(node message.NodeID) bool {
		m, ok := r.cfg.Metadata.Member(node)
		return ok && m.Up && trustsMajority
	}
	t := r.findTransfer(s)
	return t != nil && slices.ContainsFunc(listSources(s, r.cfg.Self), func(node message.NodeID) bool {
		r.mu.Lock()
		hasInbound, isAnswering := t.hasInbound[node], !t.hasAsked && t.answeredAt[node].IsZero()
		isRefused := t.lacksReplica[node]
		r.mu.Unlock()
		replica, hasReplica := FindReplica(r.cfg.Metadata, node)
		if hasInbound || lastTenure(s, node).Copied {
			return false
		}
		canAskHolder := !isRefused && r.cfg.isReachable(replica.Holder)
		canBeRead := hasReplica && (isAnswering || canAskHolder)
		hasExactReplica := hasReplica && replica.IsExact() && isUp(replica.Holder)
		return t.hasRecentLink(node) || canBeRead || isUp(node) || hasExactReplica
	})
}

// relinkTime is how long a client keeps waiting for a source whose link has ended during the wait. Links are set up again after
// a broken connection or a recovery of the cluster, although both nodes run.
const relinkTime = 2 * time.Second

func (t *transfer) hasRecentLink(node message.NodeID) bool {
	isUp := t.r.cfg.Nodes.IsUp(node)
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if isUp {
		t.linkedAt[node] = time.Now()
	}
	return time.Since(t.linkedAt[node]) < relinkTime
}

// askReplica is Receiver.askReplica, and remembers whether the holder has a usable replica.
func (t *transfer) askReplica(ctx context.Context, node message.NodeID) error {
	err := t.r.askReplica(ctx, t.id, node)
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.lacksReplica[node] = errors.Is(err, errNoReplica)
	return err
}

// recordInbound follows the first page of a source. The rest of a long queue may take much longer.
func (t *transfer) recordInbound(source message.NodeID) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.hasInbound[source] = true
}

// IsFetchingInbound reports whether the first request for the inbound packet identifiers of a session is still running, or this node has
// links to all its sources. A new registration would then only begin the fetch again.
func (r *Receiver) IsFetchingInbound(id message.SessionID) bool {
	s, ok := r.cfg.Metadata.Session(id)
	hasLinks := ok && !slices.ContainsFunc(listSources(s, r.cfg.Self), func(node message.NodeID) bool { return !r.cfg.Nodes.IsUp(node) })
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.transfers[id]
	return t != nil && (!t.hasAsked || hasLinks)
}

// A session has had a split brain if some owner may have served the client without the complete state of another. The metadata shows
// that only as long as it lists their tenures, so the owner records it in the queue before it merges a page, serves the client or
// removes a tenure. A page from a replica that may be outdated says so itself.

// recordSplitBrain reports whether the metadata shows a split brain, and if so records it in the queue.
func (r *Receiver) recordSplitBrain(id message.SessionID) (hadSplitBrain bool) {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok {
		return false
	}
	isBroken := func(tenure state.Source) bool { return !isContinued(s, tenure) }
	if !slices.ContainsFunc(s.Sources, isBroken) && !r.cfg.Failover.HadSplitBrain(id) {
		return false
	}
	r.cfg.Queues.RecordSplitBrain(id)
	return true
}

// isContinued reports whether the later owners of a session have known of a tenure, and have waited for its queue or its replica.
func isContinued(s *state.Session, tenure state.Source) bool {
	isInLog := tenure.Epoch.Cluster == s.Epoch.Cluster && (tenure.Since != 0 || tenure.Until != 0)
	wasSkipped := !tenure.Copied && tenure.UpperHalf != s.UpperHalf // see choosePacketIDs
	return isInLog && !wasSkipped
}
