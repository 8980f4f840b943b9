package handover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file fetches the messages of a source that is down from the replica of its store.

// StandIns serve the queues of nodes that are down. Implemented by standin.Service.
type StandIns interface {
	// PullCopy asks the holder of a replica, which may be this node. The code NotFound means that it has no usable replica.
	PullCopy(ctx context.Context, holder message.NodeID, req *clusterpb.PullCopyRequest) (*clusterpb.PullCopyResponse, error)
}

// maxCopyPulls is the number of sessions that are fetched from replicas at the same time. Each holds a part in memory.
const maxCopyPulls = 128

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
func (r *Receiver) askReplica(ctx context.Context, id message.SessionID, node message.NodeID, onAnswer func(drained bool)) error {
	s, ok := r.cfg.Metadata.Session(id) // an earlier stay on the same node may have been fetched just now
	if !ok || s.Owner != r.cfg.Self || !s.HasSource(node) {
		return errNoReplica
	}
	replica, ok := FindReplica(r.cfg.Metadata, node)
	if ok && s.NeedsReplica(replica) {
		if !r.cfg.isReachable(replica.Holder) {
			return fmt.Errorf("the node is down, and so is %s, which holds the second copy of its messages", r.cfg.NameOf(replica.Holder))
		}
		// The holder may not know yet that the node was removed. If it really has no replica, it drops the record.
		if err := r.pullCopy(ctx, s, node, replica.Holder, onAnswer); status.Code(err) != codes.NotFound || !r.isMember(node) {
			return err
		}
	}
	if s.AwaitsNode(node) {
		return errNoReplica
	}
	return nil
}

var errNoReplica = errors.New("the node has no current second copy")

// pullCopy fetches a queue from a stand-in, and records that in the metadata. QoS 2 messages are withheld until then, because the
// source would hand them over again.
func (r *Receiver) pullCopy(ctx context.Context, s *state.Session, node, holder message.NodeID, onAnswer func(drained bool)) error {
	if err := r.copyPulls.Acquire(ctx, 1); err != nil {
		return err
	}
	release := sync.OnceFunc(func() { r.copyPulls.Release(1) })
	defer release()
	stay, pull := r.describePull(s, node)
	pull.Copy = rand.Uint64() | 1
	req := &clusterpb.PullCopyRequest{Source: uint64(node), Pull: r.newRequest(s, 0)}
	for pull.First = true; ; pull.First = false {
		resp, err := r.cfg.StandIns.PullCopy(ctx, holder, req)
		if err != nil {
			return err
		}
		a, err := decodeAnswer(resp.GetPart())
		if err != nil {
			return err
		}
		r.cfg.Queues.MergeHistory(s.ID, a.part.History)
		if onAnswer(a.state != sending && resp.GetExact()); a.state != sending {
			release()
			return r.recordCopy(ctx, s, stay, resp)
		}
		if !resp.GetExact() { // the client may have reused the identifiers since
			pull.Inbound = false
			r.uncertain.Add(len(a.part.Entries))
		}
		if err := r.importPart(ctx, s, stay, a.part, &pull, req.GetPull().GetConfirmed()); err != nil {
			return err
		}
		r.copied.Add(len(a.part.Entries))
		req.Pull, req.StandIn = r.newRequest(s, pull.Next), resp.GetStandIn()
	}
}

func (r *Receiver) recordCopy(ctx context.Context, s *state.Session, stay state.Source, resp *clusterpb.PullCopyResponse) error {
	q := state.CopiedQueue{Node: stay.Node, Store: resp.GetStore(), Log: resp.GetLog(), Position: resp.GetPosition(), Exact: resp.GetExact()}
	for _, sender := range slices.Sorted(maps.Keys(resp.GetSpools())) {
		q.Spools = append(q.Spools, state.CopiedSpool{Sender: message.NodeID(sender), Sequence: resp.GetSpools()[sender]})
	}
	if err := r.cfg.Metadata.CopySource(ctx, s.ID, stay.Epoch, q); err != nil {
		return fmt.Errorf("could not record in the metadata that a queue was fetched from its second copy: %w", err)
	}
	return nil
}

// isCopiedExactly reports whether the owner of a session has everything that its client had exchanged with a source.
func (r *Receiver) isCopiedExactly(id message.SessionID, node message.NodeID) bool {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok {
		return false
	}
	q, _ := s.CopiedFrom(node)
	return q.Exact && !s.AwaitsNode(node)
}

func (r *Receiver) hasReplica(node message.NodeID) bool {
	_, ok := FindReplica(r.cfg.Metadata, node)
	return ok
}

// pullWhileUp is pullQueue, but gives up when a source with a replica becomes unreachable. A call to a node that has lost its
// power would otherwise hang for longer than the client waits.
func (r *Receiver) pullWhileUp(ctx context.Context, s *state.Session, src state.Source, onAnswer func(drained bool)) (sourceState, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if r.hasReplica(src.Node) {
		go r.stopWhenDown(ctx, src.Node, stop)
	}
	return r.pullQueue(ctx, s, src, onAnswer)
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

// listCopied returns the positions up to which the messages of a session were fetched from the replica of each store.
func listCopied(s *state.Session) (positions map[uint64]uint64) {
	for _, q := range s.Copied {
		if positions == nil {
			positions = map[uint64]uint64{}
		}
		positions[q.Store] = max(positions[q.Store], q.Position)
	}
	return positions
}
