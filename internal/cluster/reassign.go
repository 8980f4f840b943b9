package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file moves the sessions of a leaving or removed node to other members.

// The numbers of sessions that move at the same time. Concurrent moves share entries of the metadata log
// and writes to the disk.
const (
	// queueMoves is for the sessions of a running node. Each move holds a part of a queue in memory, up to 2 MiB.
	queueMoves = 32
	// emptyMoves is for the sessions of an unreachable node, which move without their messages.
	emptyMoves = 512
)

// reassignSessions distributes sessions to the other reachable members in turn, up to limit at the same time.
// It skips a session whose client has connected to another node meanwhile.
func (c *Cluster) reassignSessions(ctx context.Context, sessions []*state.Session, limit int, interval time.Duration, progress func(*pb.LeaveProgress)) error {
	var total int64
	for _, s := range sessions {
		total += int64(c.countMessages(s.ID))
	}
	var queues, messages atomic.Int64
	report := func() {
		moved := messages.Load() // total lacks the messages that come from a replica
		progress(&pb.LeaveProgress{
			Phase: pb.LeavePhase_LEAVE_PHASE_MIGRATE, QueuesTotal: int64(len(sessions)), MessagesTotal: max(total, moved),
			QueuesDone: queues.Load(), MessagesDone: moved,
		})
	}
	if report(); len(sessions) == 0 {
		return nil
	}
	targets := c.findNewOwners()
	g, moving := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range min(limit, len(sessions)) {
		g.Go(func() error {
			for i := int(next.Add(1)) - 1; i < len(sessions); i = int(next.Add(1)) - 1 {
				n, err := c.moveToAny(moving, targets, i, sessions[i])
				if err != nil {
					return fmt.Errorf("could not move the queue of session %s: %w", sessions[i].ID, err)
				}
				queues.Add(1)
				messages.Add(n)
			}
			return nil
		})
	}
	done := make(chan error, 1)
	go func() { done <- g.Wait() }()
	for {
		select {
		case err := <-done:
			report()
			return err
		case <-time.After(interval):
			report()
		}
	}
}

// unownedSessions returns the durable sessions whose owner is no longer a member or is one of
// gone. This node may apply the removal of a member later than the leader.
func (c *Cluster) unownedSessions(gone ...message.NodeID) []*state.Session {
	v := c.cfg.Meta.View()
	return c.node.FindSessions(func(s *state.Session) bool {
		_, member := v.Member(s.Owner)
		return s.Durable && (!member || slices.Contains(gone, s.Owner))
	})
}

// takeOverUnowned reassigns, on the leader, the sessions of removed members. They remain when the
// node that removed a member fails before it has reassigned the sessions.
func (c *Cluster) takeOverUnowned() {
	// Without such sessions the lock stays free, or a join at this moment would be refused.
	if !c.cfg.Meta.Status().Leads || len(c.unownedSessions()) == 0 || !c.membershipMu.TryLock() {
		return
	}
	defer c.membershipMu.Unlock()
	if err := c.reassignSessions(c.ctx, c.unownedSessions(), emptyMoves, time.Minute, func(*pb.LeaveProgress) {}); err != nil && c.ctx.Err() == nil {
		c.log.Warn("some sessions of a removed node have not been assigned to another node yet; retrying in a minute", "error", err)
	}
}

// findNewOwners returns the members that can take over sessions now.
func (c *Cluster) findNewOwners() []message.NodeID {
	var out []message.NodeID
	for _, m := range c.cfg.Meta.Members() {
		if (m.ID == c.cfg.Self && !c.cordoned.Load()) || (m.ID != c.cfg.Self && c.cfg.Port.IsUp(m.ID)) {
			out = append(out, m.ID)
		}
	}
	return out
}

// moveToAny asks the targets, beginning with the i-th, until one takes over the session.
func (c *Cluster) moveToAny(ctx context.Context, targets []message.NodeID, i int, s *state.Session) (messages int64, err error) {
	if now, ok := c.cfg.Meta.Session(s.ID); !ok || now.Owner != s.Owner {
		return 0, ctx.Err() // it has ended or moved meanwhile
	}
	err = errors.New("no other member can be reached")
	for n := range targets {
		if messages, err = c.moveTo(ctx, targets[(i+n)%len(targets)], s.ID); err == nil || ctx.Err() != nil {
			break
		}
	}
	return messages, err
}

// moveTo asks one member to take over a session. It returns the number of its messages there.
func (c *Cluster) moveTo(ctx context.Context, node message.NodeID, id message.SessionID) (int64, error) {
	if node == c.cfg.Self {
		return c.takeOver(ctx, id)
	}
	resp, err := c.node.ClientOf(node).Adopt(ctx, &clusterpb.AdoptRequest{
		Session: &clusterpb.SessionID{Mountpoint: id.Mountpoint, ClientId: id.ClientID}, Applied: c.cfg.Meta.Applied(),
	})
	return int64(resp.GetMessages()), local.FromStatus(c.node.NameOf(node), err)
}

// awaitEmpty waits until other members have fetched all messages on this node, those of sessions
// that moved before the leave and those for shared groups. Nobody could fetch them after the
// leave.
func (c *Cluster) awaitEmpty(ctx context.Context, limit time.Duration) error {
	held := c.node.FindSessions(func(s *state.Session) bool { return s.Owner != c.cfg.Self && s.HasSource(c.cfg.Self) })
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)() // the process may be stopped meanwhile
	for _, s := range held {
		if err := c.awaitFetched(ctx, s); err != nil {
			return err
		}
	}
	return c.passOnEverything(ctx)
}

// awaitFetched waits until the owner of a session has fetched its messages from this node.
func (c *Cluster) awaitFetched(ctx context.Context, s *state.Session) error {
	isFetched := func() bool {
		now, ok := c.cfg.Meta.Session(s.ID)
		return !ok || !now.HasSource(c.cfg.Self) || c.countMessages(s.ID) == 0 && !c.cfg.Port.IsUp(now.Owner)
	}
	if isFetched() {
		return nil
	}
	_, _ = c.moveTo(ctx, s.Owner, s.ID) // the transfer on the owner may be waiting for a retry
	if !cadence.Await(ctx, electionPoll, isFetched) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("node %s has not fetched the messages of "+
			"session %s that are still on this node; start that node or remove it from the cluster, then repeat the command", c.node.NameOf(s.Owner), s.ID))
	}
	return nil
}

// Adopt takes over an offline session for a node that leaves or was removed.
func (s *service) Adopt(ctx context.Context, req *clusterpb.AdoptRequest) (*clusterpb.AdoptResponse, error) {
	if _, err := s.c.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	if err := s.c.cfg.Meta.WaitApplied(ctx, req.GetApplied()); err != nil { // the session could still count as connected here
		return nil, local.ToStatus(err)
	}
	n, err := s.c.takeOver(ctx, message.SessionID{Mountpoint: req.GetSession().GetMountpoint(), ClientID: req.GetSession().GetClientId()})
	return &clusterpb.AdoptResponse{Messages: uint64(n)}, local.ToStatus(err)
}

// takeOver registers a session on this node without a connection, fetches its queue and returns the
// number of messages. It does nothing for a session whose client has connected meanwhile.
func (c *Cluster) takeOver(ctx context.Context, id message.SessionID) (int64, error) {
	old, ok := c.cfg.Meta.Session(id)
	switch {
	case !ok:
		return 0, nil
	case old.Owner == c.cfg.Self:
		if len(old.Sources) > 0 {
			c.receiver.Restart(old)
		}
		return 0, nil
	case old.IsConnected() && c.cfg.Port.IsUp(old.Owner):
		return 0, nil
	case c.cfg.Replicas.IsRecovering(): // it may be waiting for the removal that moves this session
		return 0, fmt.Errorf("node %s is replacing its message store, and takes over sessions afterwards", c.cfg.Name)
	}
	defer c.receiver.BeginRegistration(id)()
	if err := c.adoptRegistration(ctx, old); err != nil && !isSessionGone(err) {
		return 0, err
	}
	if err := c.receiver.FetchOffline(ctx, id); err != nil {
		return 0, err
	}
	return int64(c.countMessages(id)), nil
}

// adoptRegistration makes this node the owner of an offline session, unless its client connects first. Without that
// condition the client would lose its connection to a takeover that never happened.
func (c *Cluster) adoptRegistration(ctx context.Context, old *state.Session) error {
	reg, err := c.cfg.Meta.Register(ctx, meta.RegisterRequest{ID: old.ID, Durable: true, Expiry: old.Expiry, User: old.User, IfEpoch: old.Epoch},
		meta.Options{WithoutQuorum: c.isSurvivor() && c.cfg.RegistersAlone()})
	if err != nil {
		return err
	}
	at := c.cfg.Clock.Now()
	if !old.IsConnected() {
		at = time.UnixMilli(old.OfflineSince)
	}
	_, err = c.cfg.Meta.EndRegistration(ctx, meta.EndRegistrationRequest{ID: old.ID, Epoch: reg.Epoch, Durable: true, Expiry: old.Expiry, At: at})
	return err
}

// countMessages returns the number of messages of a session on this node.
func (c *Cluster) countMessages(id message.SessionID) int {
	info, _ := c.cfg.Queues.Info(id)
	return info.Pending + info.Inflight
}
