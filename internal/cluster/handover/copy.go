package handover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The messages of a source that is down are fetched from the replica of its store.

// StandIns serve the queues of nodes that are down. Implemented by standin.Service.
type StandIns interface {
	// ReadQueue answers a request for a replica that this node holds. The code NotFound means that it has no usable one.
	ReadQueue(ctx context.Context, owner message.NodeID, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error)
}

// FindReplica returns the replica from which the messages of an unreachable node can be fetched, or could be if its holder were reachable.
func FindReplica(m Metadata, node message.NodeID) (state.Replica, bool) {
	r, ok := m.Replica(node)
	if !ok {
		return r, false
	}
	_, isMember := m.Member(node)
	_, hasHolder := m.Member(r.Holder)
	return r, hasHolder && (!r.Behind || !isMember)
}

// askReplica handles a source that is unreachable. It returns errNoReplica if the caller has to wait for the source itself.
func (r *Receiver) askReplica(ctx context.Context, id message.SessionID, node message.NodeID) error {
	s, ok := r.cfg.Metadata.Session(id) // an earlier tenure on the same node may have been fetched just now
	if !ok || s.Owner != r.cfg.Self || !s.HasSource(node) {
		return errNoReplica
	}
	replica, ok := FindReplica(r.cfg.Metadata, node)
	if ok && s.NeedsReplica(replica) {
		if !r.cfg.isReachable(replica.Holder) {
			return fmt.Errorf("the node is down, and so is %s, which holds the second copy of its messages", r.cfg.Metadata.NameOf(replica.Holder))
		}
		// The holder may not know yet that the node was removed. If it really has no replica, it drops the record.
		if err := r.pullCopy(ctx, s, node, replica.Holder); status.Code(err) != codes.NotFound || !r.cfg.Metadata.IsMember(node) {
			return err
		}
	}
	if s.AwaitsNode(node) {
		return errNoReplica
	}
	return nil
}

var errNoReplica = errors.New("the node has no current second copy")

// pullCopy merges the queue in the replica of a source, and records that in the metadata.
func (r *Receiver) pullCopy(ctx context.Context, s *state.Session, node, holder message.NodeID) error {
	merged, err := r.mergePages(ctx, s, node, holder)
	if err != nil {
		return err
	}
	last, jobs := merged.last, state.NewJobSet(merged.jobs...)
	q := state.CopiedQueue{Node: node, Store: last.GetStore(), Log: last.GetLog(), Exact: last.GetExact(), Jobs: jobs}
	if err := r.cfg.Metadata.CopySource(ctx, s.ID, lastTenure(s, node).Epoch, q); err != nil {
		return fmt.Errorf("could not record in the metadata that a queue was fetched from its second copy: %w", err)
	}
	return nil
}

// findSilentUntil returns queue.OpenRequest.SilentUntil: the latest stamp at which one of the tenures of listSilent ended, or 0.
func (r *Receiver) findSilentUntil(s *state.Session, drained []message.NodeID) (until uint64) {
	for _, src := range r.listSilent(s, drained) {
		until = max(until, src.UntilStamp)
	}
	return until
}

// listSilent returns the tenures whose nodes may have delivered messages without this node knowing. It leaves out this node, the
// drained sources, those that were read from an exact replica, and those that are accounted for.
func (r *Receiver) listSilent(s *state.Session, drained []message.NodeID) []state.Source {
	return slices.DeleteFunc(slices.Clone(s.Sources), func(src state.Source) bool {
		q, _ := s.CopiedFrom(src.Node)
		isCopiedExactly := src.Copied && q.Exact
		hasAnswered := src.Node == r.cfg.Self || slices.Contains(drained, src.Node) || isCopiedExactly
		return hasAnswered || r.cfg.Failover.IsAccounted(src.Node)
	})
}

// ExpectsMessages reports whether a session has a source whose queue can be fetched now, from that node or from its replica.
func (r *Receiver) ExpectsMessages(s *state.Session) bool {
	return slices.ContainsFunc(listSources(s, r.cfg.Self), func(node message.NodeID) bool {
		replica, ok := FindReplica(r.cfg.Metadata, node)
		canReadCopy := ok && s.NeedsReplica(replica) && r.cfg.isReachable(replica.Holder)
		return canReadCopy || r.cfg.isReachable(node)
	})
}

func (r *Receiver) hasReplica(node message.NodeID) bool {
	_, ok := FindReplica(r.cfg.Metadata, node)
	return ok
}

// watchReplicas calls Retry from now on whenever FindReplica may have another result, as when the replica of a removed node is
// dropped. One goroutine does so for all transfers.
func (r *Receiver) watchReplicas() {
	known := r.listUsableReplicas()
	hasChanged := func() bool { return !maps.Equal(known, r.listUsableReplicas()) }
	r.cfg.Tasks.Go(func() {
		for r.cfg.Metadata.Changes().Await(r.ctx, hasChanged) {
			known = r.listUsableReplicas()
			r.Retry()
		}
	})
}

// listUsableReplicas returns the holder for each node that FindReplica accepts.
func (r *Receiver) listUsableReplicas() map[message.NodeID]message.NodeID {
	holders := map[message.NodeID]message.NodeID{}
	for _, replica := range r.cfg.Metadata.Replicas() {
		if r.hasReplica(replica.Node) {
			holders[replica.Node] = replica.Holder
		}
	}
	return holders
}

// stopWhenDown calls stop if a node becomes unreachable before ctx ends.
func (r *Receiver) stopWhenDown(ctx context.Context, node message.NodeID, stop func()) {
	for changed := r.nextRetry(); r.cfg.isReachable(node); changed = r.nextRetry() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	stop()
}
