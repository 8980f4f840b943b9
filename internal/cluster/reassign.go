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
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// mover gives sessions without a connection to other members, because their node leaves, is down or was removed. The node that decides
// calls Adopt on each new owner, which registers the session and fetches its queue.
type mover struct {
	cfg      *Config
	node     *local.Node
	receiver *handover.Receiver
	status   *membership.Status
	failover moverFailover

	// isLeaving is set by RefuseSessions, and adoptions is the number of calls of Adopt that are running.
	isLeaving atomic.Bool
	adoptions atomic.Int64
}

type moverFailover interface {
	// IsSurvivor reports whether this node is one of two members, and has given up the search for a leader.
	IsSurvivor() bool
}

// The numbers of sessions that move at the same time. Concurrent moves share entries of the metadata log
// and writes to the disk.
const (
	// queueMoves is for the sessions of a running node. Each move holds a part of a queue in memory, up to 2 MiB.
	queueMoves = 32
	// emptyMoves is for the sessions of an unreachable node, which move without their messages.
	emptyMoves = 512
)

// Reassign implements membership.Mover.
func (m *mover) Reassign(ctx context.Context, sessions []*state.Session, interval time.Duration, progress func(*pb.LeaveProgress)) error {
	return m.reassignSessions(ctx, sessions, emptyMoves, interval, progress)
}

// MoveOffline is Reassign without reports.
func (m *mover) MoveOffline(ctx context.Context, sessions []*state.Session) error {
	return m.Reassign(ctx, sessions, time.Minute, func(*pb.LeaveProgress) {})
}

// RefuseSessions implements membership.Mover.
func (m *mover) RefuseSessions() (resume func()) {
	m.isLeaving.Store(true)
	return func() { m.isLeaving.Store(false) }
}

// ReassignOwn implements membership.Mover.
func (m *mover) ReassignOwn(ctx context.Context, interval time.Duration, progress func(*pb.LeaveProgress)) error {
	// A session that began to move here before RefuseSessions would otherwise be missing from the list.
	if !cadence.Await(ctx, fetchPoll, func() bool { return m.adoptions.Load() == 0 }) {
		return ctx.Err()
	}
	own := m.node.FindSessions(func(s *state.Session) bool { return s.Owner == m.node.Self && s.Durable })
	return m.reassignSessions(ctx, own, queueMoves, interval, progress)
}

// reassignSessions distributes sessions to the other reachable members in turn, up to limit at the same time.
// It skips a session whose client has connected to another node meanwhile.
func (m *mover) reassignSessions(ctx context.Context, sessions []*state.Session, limit int, interval time.Duration, progress func(*pb.LeaveProgress)) error {
	var total int64
	for _, s := range sessions {
		total += int64(countMessages(m.cfg.Queues, s.ID))
	}
	var queues, messages atomic.Int64
	report := func() {
		moved := messages.Load() // total lacks the messages that come from a replica
		progress(&pb.LeaveProgress{
			Phase: pb.LeavePhase_LEAVE_PHASE_MIGRATE, QueuesTotal: int64(len(sessions)), MessagesTotal: max(total, moved),
			QueuesDone: queues.Load(), MessagesDone: moved,
		})
	}
	report()
	if len(sessions) == 0 {
		return nil
	}
	targets := m.findNewOwners()
	g, moving := errgroup.WithContext(ctx)
	var next atomic.Int64
	takeNext := func() int { return int(next.Add(1)) - 1 }
	for range min(limit, len(sessions)) {
		g.Go(func() error {
			for i := takeNext(); i < len(sessions); i = takeNext() {
				n, err := m.moveToAny(moving, targets, i, sessions[i])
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

// ListUnowned returns the durable sessions whose owner is no longer a member or is one of
// gone. This node may apply the removal of a member later than the leader.
func (m *mover) ListUnowned(gone ...message.NodeID) []*state.Session {
	v := m.node.Meta.View()
	return m.node.FindSessions(func(s *state.Session) bool {
		_, member := v.Member(s.Owner)
		return s.Durable && (!member || slices.Contains(gone, s.Owner))
	})
}

// findNewOwners returns the members that can take over sessions now.
func (m *mover) findNewOwners() []message.NodeID {
	var out []message.NodeID
	for _, member := range m.node.Meta.DataNodes() {
		isCordoned := member.ID == m.node.Self && m.status.IsCordoned()
		if m.node.IsRunning(member.ID) && !isCordoned {
			out = append(out, member.ID)
		}
	}
	return out
}

// moveToAny asks the targets, beginning with the i-th, until one takes over the session.
func (m *mover) moveToAny(ctx context.Context, targets []message.NodeID, i int, s *state.Session) (messages int64, err error) {
	if now, ok := m.node.Meta.Session(s.ID); !ok || now.Owner != s.Owner {
		return 0, ctx.Err() // it has ended or moved meanwhile
	}
	err = errors.New("no other member can be reached")
	for n := range targets {
		messages, err = m.moveTo(ctx, targets[(i+n)%len(targets)], s.ID)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return messages, err
}

// moveTo asks one member to take over a session. It returns the number of its messages there.
func (m *mover) moveTo(ctx context.Context, node message.NodeID, id message.SessionID) (int64, error) {
	if node == m.node.Self {
		return m.Adopt(ctx, id)
	}
	resp, err := m.node.ClientOf(node).Adopt(ctx, &clusterpb.AdoptRequest{
		Session: &clusterpb.SessionID{Mountpoint: id.Mountpoint, ClientId: id.ClientID}, Applied: m.node.Meta.Applied(),
	})
	return int64(resp.GetMessages()), local.FromStatus(m.node.NameOf(node), err)
}

// fetchPoll is the time between two looks at a queue that another node is fetching.
const fetchPoll = 50 * time.Millisecond

// AwaitFetched implements membership.Mover.
func (m *mover) AwaitFetched(ctx context.Context) error {
	moved := m.node.FindSessions(func(s *state.Session) bool { return s.Owner != m.node.Self && s.HasSource(m.node.Self) })
	for _, s := range moved {
		if err := m.awaitQueueFetched(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// awaitQueueFetched waits until the owner of a session has fetched its messages from this node.
func (m *mover) awaitQueueFetched(ctx context.Context, s *state.Session) error {
	isFetched := func() bool {
		now, ok := m.node.Meta.Session(s.ID)
		if !ok || !now.HasSource(m.node.Self) {
			return true
		}
		return countMessages(m.cfg.Queues, s.ID) == 0 && !m.node.Port.IsUp(now.Owner)
	}
	if isFetched() {
		return nil
	}
	_, _ = m.moveTo(ctx, s.Owner, s.ID) // the transfer on the owner may be waiting for a retry
	if !cadence.Await(ctx, fetchPoll, isFetched) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("node %s has not fetched the messages of "+
			"session %s that are still on this node; start that node or remove it from the cluster, then repeat the command", m.node.NameOf(s.Owner), s.ID))
	}
	return nil
}

// Adopt registers a session on this node without a connection, fetches its queue and returns the
// number of messages. It does nothing for a session whose client has connected meanwhile.
func (m *mover) Adopt(ctx context.Context, id message.SessionID) (int64, error) {
	m.adoptions.Add(1)
	defer m.adoptions.Add(-1)
	if m.isLeaving.Load() {
		return 0, fmt.Errorf("node %s is leaving the cluster, and takes over no sessions", m.node.Name)
	}
	old, ok := m.node.Meta.Session(id)
	switch {
	case !ok:
		return 0, nil
	case old.Owner == m.node.Self:
		if len(old.Sources) > 0 {
			m.receiver.Restart(old)
		}
		return 0, nil
	case old.IsConnected() && m.node.Port.IsUp(old.Owner):
		return 0, nil
	}
	// A store that is being replaced may be waiting for the removal that moves this session, so the move must not wait for the store.
	// If no other node can take the session, this one only registers it, and fetches the queue when it has opened its store again.
	isRecovering := m.cfg.Replicas.IsRecovering()
	if isRecovering && len(m.findNewOwners()) > 1 {
		return 0, fmt.Errorf("node %s is replacing its message store, and takes over sessions afterwards", m.node.Name)
	}
	defer m.receiver.BeginRegistration(id)()
	if err := m.adoptRegistration(ctx, old); err != nil && !isSessionGone(err) {
		return 0, err
	}
	if isRecovering {
		return 0, nil
	}
	if err := m.receiver.FetchOffline(ctx, id); err != nil {
		return 0, err
	}
	return int64(countMessages(m.cfg.Queues, id)), nil
}

// adoptRegistration makes this node the owner of an offline session, unless its client connects first. Without that
// condition the client would lose its connection to a takeover that never happened.
func (m *mover) adoptRegistration(ctx context.Context, old *state.Session) error {
	reg, err := m.node.Meta.Register(ctx, meta.RegisterRequest{ID: old.ID, Durable: true, Expiry: old.Expiry, User: old.User, IfEpoch: old.Epoch},
		meta.Options{WithoutQuorum: m.failover.IsSurvivor() && m.cfg.RegistersAlone()})
	if err != nil {
		return err
	}
	at := m.cfg.Clock.Now()
	if !old.IsConnected() {
		at = time.UnixMilli(old.OfflineSince)
	}
	_, err = m.node.Meta.EndRegistration(ctx, meta.EndRegistrationRequest{ID: old.ID, Epoch: reg.Epoch, Durable: true, Expiry: old.Expiry, At: at})
	return err
}

// countMessages returns the number of messages of a session on this node.
func countMessages(queues *queue.Manager, id message.SessionID) int {
	info, _ := queues.Info(id)
	return info.Pending + info.Inflight
}
