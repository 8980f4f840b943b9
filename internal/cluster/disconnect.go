package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// DisconnectIf closes the connections of a session on this node if they have the given epoch, and reports whether there were any.
func (c *Cluster) DisconnectIf(id message.SessionID, epoch message.Epoch) (wasConnected bool) {
	return c.cfg.Sessions.Disconnect(id, session.DisconnectOptions{Reason: administrative, Only: func(e message.Epoch) bool { return e == epoch }})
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

// Disconnect closes the connection of a session on any node. The owner closes the connection; the
// called node deletes the session, which also works while the owner cannot be reached.
func (c *Cluster) Disconnect(ctx context.Context, r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	id := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClientId()}
	res := &pb.DisconnectSessionResponse{Node: c.Owner(id)}
	if s, ok := c.cfg.Meta.Session(id); ok && s.Owner != c.cfg.Self && !r.GetLocalOnly() {
		remote, err := c.disconnectOn(ctx, s.Owner, id)
		if err != nil && !r.GetCleanup() {
			return res, err
		}
		res.Disconnected = remote.GetDisconnected()
	}
	if c.cfg.Sessions.Disconnect(id, session.DisconnectOptions{Reason: administrative}) {
		res.Disconnected = true
	}
	if !r.GetCleanup() || r.GetLocalOnly() {
		return res, nil
	}
	_, err := c.cfg.Meta.DeleteSession(ctx, id, message.Epoch{})
	res.Cleaned = err == nil
	if errors.Is(err, state.ErrNoSession) {
		err = nil
	}
	return res, err
}

// disconnectOn closes the connection of a session on another member, through its admin API.
func (c *Cluster) disconnectOn(ctx context.Context, owner message.NodeID, id message.SessionID) (*pb.DisconnectSessionResponse, error) {
	if name := c.node.NameOf(owner); !c.cfg.Port.IsUp(owner) {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN,
			fmt.Sprintf("node %s, which owns the session of %s, cannot be reached", name, id), "client_id", id.ClientID, "node", name)
	}
	return pb.NewSessionServiceClient(c.node.ConnTo(owner)).DisconnectSession(ctx,
		&pb.DisconnectSessionRequest{ClientId: id.ClientID, Mountpoint: id.Mountpoint, LocalOnly: true})
}

// DisconnectAll closes the connections of all sessions that are online on this node.
func (c *Cluster) DisconnectAll(o session.DisconnectOptions) {
	for _, i := range c.onlineSessions() {
		c.cfg.Sessions.Disconnect(i.ID, o)
	}
}
