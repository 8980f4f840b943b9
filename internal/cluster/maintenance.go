package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Cordon calls record and then suspends the listeners. It fails during a join or leave, which may resume them.
func (c *Cluster) Cordon(record func() error) error {
	if !c.membershipMu.TryLock() {
		return c.changeRunningError()
	}
	defer c.membershipMu.Unlock()
	if err := record(); err != nil {
		return err
	}
	c.cordoned.Store(true)
	c.cfg.Listeners.Suspend()
	return nil
}

// Uncordon makes this node accept connections again.
func (c *Cluster) Uncordon() error {
	if !c.membershipMu.TryLock() {
		return c.changeRunningError()
	}
	defer c.membershipMu.Unlock()
	return c.resumeService()
}

// DisconnectIf closes the connections of a session on this node if they have the given epoch, and reports whether there were any.
func (c *Cluster) DisconnectIf(id message.SessionID, epoch message.Epoch, reason packet.Reason, serverReference string) bool {
	return c.cfg.Sessions.Disconnect(id, session.DisconnectOptions{
		Reason: reason, ServerReference: serverReference, Only: func(e message.Epoch) bool { return e == epoch },
	})
}

// DeleteIf deletes sessions of this node, except those that have been registered again since their epoch in epochs. It calls
// report with the index of each session whose outcome is known, and returns the first error of the others. The metadata compares
// the epoch too, so a client that connects to any node in the meantime keeps its session.
func (c *Cluster) DeleteIf(ctx context.Context, ids []message.SessionID, epochs []message.Epoch, report func(i int, isGone bool)) (err error) {
	list, indexes := make([]*state.Session, 0, len(ids)), make([]int, 0, len(ids))
	for i, id := range ids {
		if s, ok := c.cfg.Meta.Session(id); ok && s.Owner == c.cfg.Self && s.HasEpoch(epochs[i]) {
			list, indexes = append(list, s), append(indexes, i)
		} else {
			report(i, !ok) // a clean session ends with its connection
		}
	}
	if len(list) > 0 && !c.cfg.Meta.Status().Quorum {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, "the node can no longer reach a majority of the cluster, so it has stopped deleting sessions")
	}
	for i, failure := range c.cfg.Meta.DeleteSessions(ctx, list) {
		if failure == nil || isSessionGone(failure) {
			report(indexes[i], failure == nil || errors.Is(failure, state.ErrNoSession))
		} else {
			err = cmp.Or(err, failure)
		}
	}
	return err
}

// DescribeMember returns the id of a member, and the number of durable sessions that may have messages on it.
// The id is empty if the node has left the cluster. A node that was never a member is an error.
func (c *Cluster) DescribeMember(node string) (id string, durable int, err error) {
	members := c.cfg.Meta.Members()
	m, err := findMember(members, node)
	if err == nil {
		return m.ID.String(), c.node.CountDurableOn(m.ID), nil
	}
	bare, _, _ := ParseNode(node)
	if slices.ContainsFunc(members, func(m *state.Member) bool { return m.Name == node || m.Name == bare }) {
		return "", 0, err // the name is ambiguous
	}
	view := c.cfg.Meta.View()
	nodeID, _ := message.ParseNodeID(node)
	if _, isKnown := view.Origin(nodeID); isKnown && nodeID != 0 || view.HasRemovedMember(node) || view.HasRemovedMember(bare) {
		return "", 0, nil
	}
	return "", 0, err
}

// Remove removes a member as Leave does with kill_sessions. The operator has agreed to the consequences
// for a member that is running, or for one that is down, so Remove never switches between the two.
func (c *Cluster) Remove(ctx context.Context, r *pb.LeaveClusterRequest, isRunning bool, progress func(*pb.LeaveProgress)) error {
	target, err := findMember(c.cfg.Meta.Members(), r.GetNode())
	switch {
	case err != nil:
		return err
	case target.ID == c.cfg.Self:
		return c.leaveSelf(ctx, r, progress)
	case isRunning:
		return c.leaveRemote(ctx, target, r, progress)
	case c.cfg.Port.IsUp(target.ID):
		return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "node "+target.Name+" has just become reachable again; "+
			"repeat the command to move its queues")
	}
	return c.removeUnreachable(ctx, target, r, true, progress)
}
