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
