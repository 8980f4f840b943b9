package standin

import (
	"context"
	"errors"
	"maps"
	"math"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Every stand-in is opened by find. There are three main reasons to open one: package failover takes over from a member that is down, a
// new owner asks for one of its queues, or the member was removed.

// errNoReplica means that this node has no usable replica. Its code tells the owner of a session that asking again is of no use.
var errNoReplica = status.Error(codes.NotFound, "there is no current second copy of its messages")

var errStillReachable = status.Error(codes.FailedPrecondition, "the node that holds its second copy can still reach it")

// find returns the stand-in for a node, and the metadata's record of the replica. The caller has to release the stand-in. If there is no
// suitable one, find records a takeover, which fences the replica, and opens a new stand-in.
//
// A replica that is behind is used only after its node was removed. It lacks some messages, and still has others that were delivered. As
// long as the node may return with the correct store, it is better to wait for it.
func (s *Service) find(ctx context.Context, req replica.TakeoverRequest) (*standIn, state.Replica, error) {
	if err := s.opening.Acquire(ctx, 1); err != nil {
		return nil, state.Replica{}, err
	}
	defer s.opening.Release(1)
	record, ok := s.cfg.Meta.Replica(req.Node)
	_, isMember := s.cfg.Meta.Member(req.Node)
	switch {
	case s.ctx.Err() != nil:
		return nil, record, net.ErrClosed
	case !ok || record.Holder != s.cfg.Self:
		return nil, record, errNoReplica
	case isMember && record.Behind:
		return nil, record, errNoReplica
	}
	if in := s.standIns[req.Node]; in != nil {
		if in.matches(record, isMember) && in.acquire() {
			return in, record, nil
		}
		in.end()
		<-in.closed
	}
	frozen, err := s.freeze(req)
	if err != nil {
		return nil, record, err
	}
	in, err := openStandIn(s, req.Node, frozen, !isMember)
	if err == nil {
		s.standIns[req.Node] = in
	}
	return in, record, err
}

// matches reports whether the stand-in was opened for the present state of its node.
func (in *standIn) matches(record state.Replica, isMember bool) bool {
	if isMember {
		return !in.isRemoved && protocol.Continues(in.frozen.Log, record.Log)
	}
	return in.isRemoved
}

// freeze records the takeover, and returns a checkpoint of the replica.
func (s *Service) freeze(req replica.TakeoverRequest) (frozen replica.Frozen, err error) {
	takeover, err := s.cfg.Holder.TakeOver(req)
	if err == nil {
		frozen, err = s.cfg.Holder.Freeze(req.Node, takeover)
	}
	if errors.Is(err, replica.ErrNoReplica) {
		return frozen, errNoReplica
	}
	return frozen, err
}

// TakeOver implements failover.StandIns. Package failover repeats the call for as long as the node is down, so a later call can retry a
// failed step, or trust a stand-in that an earlier one has opened.
func (s *Service) TakeOver(node message.NodeID, how phase.Takeover) (isTakenOver bool) {
	if s.isReachable(s.ctx, node) {
		return false
	}
	in, _, err := s.find(s.ctx, replica.TakeoverRequest{Node: node, AcceptsStale: how >= phase.TakeStale})
	if err == nil {
		defer in.release()
		if !in.isTrusted.Load() && (how == phase.TakeAll || s.hasProof(node)) {
			err = in.trust()
		}
		err = errors.Join(err, in.dispatchJobs())
	}
	if err != nil && !errors.Is(err, errNoReplica) && s.ctx.Err() == nil {
		s.cfg.Logger.Warn("could not deliver the messages in the second copy of a node that is down; retrying", "node", node.String(), "error", err)
	}
	return err == nil
}

// hasProof reports whether a stand-in can be trusted after all. The node was only silent when the takeover began, but is now known to
// have ended without doing anything that its replica lacks.
func (s *Service) hasProof(node message.NodeID) bool {
	if !s.cfg.Port.StateOf(node).HasEnded() {
		return false
	}
	t, err := s.cfg.Holder.TakeOver(replica.TakeoverRequest{Node: node})
	return err == nil && t.Basis == protocol.BasisCurrent
}

// DescribeUse implements failover.StandIns.
func (s *Service) DescribeUse(node message.NodeID) (use phase.Use) {
	s.eachOpen(func(in *standIn) {
		switch {
		case in.node != node:
		case in.isTrusted.Load():
			use = phase.UsedInFull
		default:
			use = phase.UsedInPart
		}
	})
	return use
}

// ReadTaken implements failover.StandIns.
func (s *Service) ReadTaken(ctx context.Context, node message.NodeID) (group.Segments, error) {
	in, _, err := s.find(ctx, replica.TakeoverRequest{Node: node})
	if errors.Is(err, errNoReplica) {
		return group.Segments{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer in.release()
	return s.cfg.Groups.ReadTaken(in.store)
}

// ReadSettled implements failover.StandIns.
func (s *Service) ReadSettled(ctx context.Context, node message.NodeID) (ticket.Set, error) {
	if s.isReachable(ctx, node) {
		return nil, errStillReachable
	}
	in, _, err := s.find(ctx, replica.TakeoverRequest{Node: node})
	if err != nil {
		return nil, err
	}
	defer in.release()
	return group.ReadSettled(in.store)
}

// IsStale implements failover.StandIns.
func (s *Service) IsStale(node message.NodeID) bool {
	return s.cfg.Holder.Describe(node).State == protocol.StateStale
}

// ListTakenOver returns the names of the members that are down, and whose jobs this node dispatches from their replicas.
func (s *Service) ListTakenOver() (names []string) {
	s.eachOpen(func(in *standIn) {
		m, isMember := s.cfg.Meta.Member(in.node)
		if isMember && s.isAbsent(in.node) && in.isDispatching.Load() {
			names = append(names, m.Name)
		}
	})
	return names
}

// isAbsent reports whether this node has no link to a node in either direction.
func (s *Service) isAbsent(node message.NodeID) bool {
	return s.cfg.Port.StateOf(node).IsOutOfReach()
}

const (
	// silenceTimeout is how long after one node another one may notice that a third is down.
	silenceTimeout = 1500 * time.Millisecond
	// probeTimeout is how long a running node may take to accept a new connection.
	probeTimeout = 200 * time.Millisecond
)

// isReachable reports whether this node can reach a node that the caller believes to be down. A takeover forces that node to reopen its
// store, so it should not begin because of a short interruption.
//
// The function waits for up to silenceTimeout to be sure. If there is a link, it waits for that link to end, because this node may only
// be slower to notice the failure. If there is none but the node shows signs of life, it waits for the link to come up.
func (s *Service) isReachable(ctx context.Context, node message.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, silenceTimeout)
	defer cancel()
	port := s.cfg.Port
	if errors.Is(port.ExplainLink(node), peer.ErrWithdrawn) {
		return false
	}
	if !port.IsUp(node) {
		return s.needsNewTakeover(node) && s.mayBeConnecting(ctx, node) && port.Changes().Await(ctx, func() bool { return port.IsUp(node) })
	}
	return !port.Changes().Await(ctx, func() bool { return !port.IsUp(node) })
}

// needsNewTakeover reports whether find would have to fence the replica of a member, because no stand-in uses it yet.
func (s *Service) needsNewTakeover(node message.NodeID) bool {
	_, isMember := s.cfg.Meta.Member(node)
	record, _ := s.cfg.Meta.Replica(node)
	isUsed := false
	s.eachOpen(func(in *standIn) { isUsed = isUsed || in.node == node && in.matches(record, isMember) })
	return isMember && !record.Behind && !isUsed
}

// mayBeConnecting reports whether a member without a link seems to be running. It opens a connection to find out. A single lost packet
// makes that attempt time out, so a timeout counts as a good sign if the member's host was refusing connections until then.
func (s *Service) mayBeConnecting(ctx context.Context, node message.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	port := s.cfg.Port
	wasRefusing := port.IsRefusing(node)
	address, _ := port.Address(node)
	remote, err := port.Greet(ctx, address)
	if ctx.Err() != nil {
		return wasRefusing || port.IsUp(node)
	}
	return err == nil && remote.Node == node
}

// RescueTail is replica.Host.RescueTail.
//
// A node writes each commit to its own disk and to its replica at the same time, so after a crash the last commit may be only in the
// replica. A client may have repeated its PUBLISH on this node, and got its acknowledgement because of that commit. If an operator then
// lets the node continue with its own store, the message would be lost. RescueTail therefore copies the messages of the commit into this
// node's own outboxes and partitions. They keep their tickets, so a queue that has had one of them ignores it.
func (s *Service) RescueTail(lost replica.LostTail) (failure error) {
	store, err := s.openCheckpoint(lost.Dir, nil, s.cfg.Logger)
	if err != nil {
		return err
	}
	tails := map[message.SessionID][]msgstore.Stored{}
	err = store.Queues(func(name message.SessionID, _ msgstore.QueueInfo) bool {
		tails[name], failure = readTail(store, name, lost.After)
		return failure == nil
	})
	if err := errors.Join(err, failure, store.Close()); err != nil {
		return err
	}
	s.cfg.Txns.Do(func(tx *txn.Tx) {
		for name, tail := range tails {
			for _, entry := range slices.Backward(tail) {
				s.rescueEntry(tx, lost.Node, name, entry)
			}
		}
	})
	return nil
}

// ConfirmRescue is replica.Host.ConfirmRescue. It waits until the messages of RescueTail are durable.
func (s *Service) ConfirmRescue() error {
	err := s.cfg.Txns.Flush(s.ctx)
	if errors.Is(err, msgstore.ErrNoCopy) { // they are on this disk, and the other node may be waiting in the same way
		return nil
	}
	return err
}

// ReportTaken is group.Manager.ReportTaken, except that it keeps all records for a node while its replica is taken over. The node lists
// only the segments that it has. If it has lost its last commit, it may lack a segment from which this node has taken jobs, and without
// that record RescueTail would take the same jobs again.
func (s *Service) ReportTaken(ctx context.Context, node message.NodeID, segments group.Segments) (group.Segments, error) {
	if s.cfg.Holder.HasTakeover(node) {
		maps.Copy(segments, s.cfg.Groups.ListTaken(node))
	}
	return s.cfg.Groups.ReportTaken(ctx, node, segments)
}

// readTail returns the entries at the end of a queue that were added after a position, the newest first.
func readTail(store *msgstore.Store, name message.SessionID, after msgstore.Position) (tail []msgstore.Stored, err error) {
	for below := uint64(math.MaxUint64); ; below = tail[len(tail)-1].Seq {
		last, err := store.ReadQueueBelow(name, below, 1)
		if len(last) == 0 || last[0].Position <= after {
			return tail, err
		}
		tail = append(tail, last[0])
	}
}

func (s *Service) rescueEntry(tx *txn.Tx, node message.NodeID, name message.SessionID, entry msgstore.Stored) {
	if _, isSegment := group.ParseSegment(name); isSegment {
		s.cfg.Groups.RescueJob(tx, node, name, &entry)
		return
	}
	target, isOutbox := outbox.ParseName(name)
	if e := &entry.Entry; !isOutbox {
		target = outbox.Target{Kind: outbox.ToSession, Session: queue.SessionOfStored(name)}
		stamp := s.cfg.Meta.StampAt(time.UnixMicro(int64(e.Ticket.Time)))
		e.To = msgstore.Address{ClientID: target.Session.ClientID, Selector: msgstore.SelectByStamp(stamp), Cluster: s.cfg.Meta.Cluster()}
	}
	if entry.Entry.State != msgstore.Released { // otherwise the client has the message
		s.cfg.Outboxes.AddInDoubt(tx, target, entry)
	}
}
