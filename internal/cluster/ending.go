package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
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

const (
	// expiryInterval is the time between two removals of expired data by the leader. Clients never
	// receive expired data, so a delay only costs memory.
	expiryInterval = time.Minute
	// maxRemovals is the number of concurrent removals, which share entries of the metadata log.
	maxRemovals = 256
)

// ExpireSession implements queue.Cluster. The metadata orders the deletion with the registrations of all nodes, so a client that
// connects at the same time gets either its whole session or a new one.
func (c *Cluster) ExpireSession(id message.SessionID, epoch message.Epoch) (subs []message.Subscription, hasEnded bool) {
	if !c.Failover.KnowsAllRegistrations() && !c.Failover.IsLastNode() || c.Failover.AwaitsCluster() {
		return nil, false
	}
	s, ok := c.cfg.Meta.Session(id)
	if !ok {
		return nil, true
	}
	// A client can give up between its registration and the opening of the queue, which then has an older epoch.
	isStillValid := s.IsConnected() || s.Expiry != message.NeverExpires && !c.isPastExpiry(s)
	if s.Owner != c.cfg.Self || !s.HasEpoch(epoch) && isStillValid {
		return nil, false
	}
	if c.receiver.ExpectsMessages(s) { // in the middle of a move, both nodes would end the same jobs
		return nil, false
	}
	subs = c.cfg.Meta.Subscriptions(id)
	err := c.cfg.Meta.ExpireSession(c.ctx, id, s.Epoch)
	if err != nil && !isSessionGone(err) && c.ctx.Err() == nil {
		c.log.Warn("an expired session could not be removed from the cluster; retrying", "client", id.String(), "error", err)
	}
	return subs, err == nil
}

// removeExpired removes expired sessions and retained messages while this node is the leader, or the last of two. On every
// node it also repeats the cleanup of sessions that an event may have missed.
func (c *Cluster) removeExpired() {
	for cadence.Sleep(c.ctx, expiryInterval) {
		c.ending.Prune(c.cfg.Meta.Session)
		c.Membership.Remover.ReassignUnowned()
		leads := c.cfg.Meta.Status().Leads
		if !leads && !c.Failover.IsLastNode() {
			continue
		}
		var g errgroup.Group
		g.SetLimit(maxRemovals)
		v, now := c.cfg.Meta.View(), c.cfg.Clock.Now()
		v.AllRetained(func(m *message.Packed) bool {
			if m.Expired(now.UnixMilli()) {
				g.Go(func() error { return c.cfg.Meta.ExpireRetained(c.ctx, m.Mountpoint(), m.Topic(), now) })
			}
			return c.ctx.Err() == nil
		})
		c.removeExpiredSessions(v, &g)
		if leads {
			g.Go(func() error { return c.cfg.Bans.RemoveExpired(c.ctx, time.Now()) })
		}
		if err := g.Wait(); err != nil && c.ctx.Err() == nil {
			c.log.Warn("could not delete all expired sessions and expired retained messages from the cluster; retrying", "error", err)
		}
	}
}

// removeExpiredSessions deletes expired sessions of nodes that are down; a running node does so
// itself. It only deletes sessions whose client had disconnected before: an isolated node may
// still have a connection to the other clients, whose sessions have not expired. A majority moves those
// sessions to running nodes. The last of two does not, so it deletes them too if it has seen their node end.
func (c *Cluster) removeExpiredSessions(v *state.View, g *errgroup.Group) {
	isDown := func(m *state.Member) bool { return !m.Up }
	if !slices.ContainsFunc(v.Members(), isDown) {
		return
	}
	hasOwnerEnded := c.Failover.IsOnlyRunningNode()
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		hasDisconnected := s.Absence == state.AbsenceEnded || hasOwnerEnded
		if m, ok := v.Member(s.Owner); ok && isDown(m) && hasDisconnected && c.isPastExpiry(s) {
			g.Go(func() error {
				if err := c.cfg.Meta.ExpireSession(c.ctx, s.ID, s.Epoch); !isSessionGone(err) {
					return err
				}
				return nil
			})
		}
		return c.ctx.Err() == nil
	})
}

// isExpired reports whether a session has been offline for longer than its expiry, for the cases that the timer of its owner does not
// cover. An owner that was declared down may be isolated, and still have the client.
func (c *Cluster) isExpired(s *state.Session) bool {
	return s.Absence != state.AbsenceOwnerDown && c.isPastExpiry(s)
}

func (c *Cluster) isPastExpiry(s *state.Session) bool {
	return s.IsPastExpiry(c.cfg.Clock.Now().UnixMilli())
}
