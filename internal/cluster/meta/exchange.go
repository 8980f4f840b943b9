package meta

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

var errOtherCluster = errors.New("leader belongs to another cluster")

// runFollower is the exchange with another node as the leader.
func (s *Store) runFollower(ctx context.Context, leader message.NodeID) error {
	conn, err := s.cfg.Dial(ctx, leader)
	if err != nil {
		return err
	}
	stream, err := metapb.NewMetaClient(conn).Forward(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&metapb.FromMember{Hello: s.newHello()}); err != nil {
		return fmt.Errorf("could not connect to the metadata leader: %w", err)
	}
	first, err := s.receiveUpdate(stream)
	if err != nil {
		return err
	}
	if err := s.confirmLeader(ctx, first.GetWelcome().GetCommit()); err != nil {
		return err
	}
	streamEnded := make(chan error, 1)
	s.wg.Go(func() { streamEnded <- s.receiveUpdates(stream) })
	return s.sendBatches(stream, streamEnded)
}

// sendBatches sends batches and reports to the leader until the stream ends.
func (s *Store) sendBatches(stream metapb.Meta_ForwardClient, streamEnded <-chan error) error {
	next := cadence.After(s.ctx, reportEvery)
	for {
		_, changed := s.indexes.urgent.get()
		if err := stream.Send(s.newReport()); err != nil {
			return err
		}
	batches:
		for {
			for b := s.proposer.takeBatch(maxInFlight); len(b.commands) > 0; b = s.proposer.takeBatch(maxInFlight) {
				if err := stream.Send(&metapb.FromMember{Commands: b.commands}); err != nil {
					return err
				}
			}
			select {
			case err := <-streamEnded:
				return err
			case <-s.proposer.batchReady:
			case <-changed:
				break batches
			case <-next:
				next = cadence.After(s.ctx, reportEvery)
				break batches
			}
		}
	}
}

// receiveUpdates handles the messages of the leader. It ends with the stream.
func (s *Store) receiveUpdates(stream metapb.Meta_ForwardClient) error {
	for {
		m, err := s.receiveUpdate(stream)
		if err != nil {
			return err
		}
		if s.Stage().IsCopying() {
			continue
		}
		if e := m.GetEcho(); e != 0 {
			wasLeased := s.HasLease()
			s.lease.until.Store(e + int64(memberLease))
			if !wasLeased {
				s.indexes.visible.wake()
			}
		}
		if m.GetSettled() {
			s.indexes.retained.raise(m.GetVisible())
		}
		s.indexes.visible.raise(m.GetVisible()) // last, because it wakes waiters that read the values above
		if m.GetResigned() {
			s.lease.returned.raise(1)
		}
	}
}

// receiveUpdate returns the next message of the leader, which ends the stream when this node is no
// longer a member.
func (s *Store) receiveUpdate(stream metapb.Meta_ForwardClient) (*metapb.FromLeader, error) {
	m, err := stream.Recv()
	if status.Code(err) == codes.PermissionDenied && !s.Stage().IsCopying() {
		s.reportRemoved()
	}
	return m, err
}

// newHello returns the first message to a leader.
func (s *Store) newHello() *metapb.Hello {
	h := &metapb.Hello{
		Node: uint64(s.self()), Incarnation: s.proposer.status().incarnation, Address: s.cfg.Address, Version: s.cfg.Version, Silence: s.formerLeaderSilence(),
	}
	if !s.Stage().IsCopying() {
		cluster, _, _ := s.Membership()
		h.Cluster = uint64(cluster)
	}
	return h
}

// newReport returns the applied index for the leader. A node that reads the committed state
// requests a lease with Sent, the time of the report.
func (s *Store) newReport() *metapb.FromMember {
	r := &metapb.FromMember{Applied: s.indexes.raftApplied.load(), Overlay: s.proposer.status().late, Released: s.released.Load()}
	r.Resigned = s.lease.resigned.Load()
	if !s.readStatus().Provisional && !r.Resigned {
		r.Applied, r.Sent = s.indexes.applied.load(), s.monotonic()
		r.Settled = s.isRetainedStored() // must be read after applied
	}
	return r
}

// service is the gRPC service of a Store.
type service struct {
	metapb.UnimplementedMetaServer
	store *Store
}

// RegisterGRPC adds the gRPC service for other members to a server.
func (s *Store) RegisterGRPC(r grpc.ServiceRegistrar) {
	metapb.RegisterMetaServer(r, &service{store: s})
	metapb.RegisterRepairServer(r, repairService{store: s})
}

// Forward implements metapb.MetaServer. Only the leader accepts it.
func (g *service) Forward(stream metapb.Meta_ForwardServer) error {
	s := g.store
	l := s.leading.Load()
	if l == nil {
		return status.Error(codes.FailedPrecondition, "not the leader")
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	h := first.GetHello()
	id := message.NodeID(h.GetNode())
	if err := s.checkCaller(stream.Context(), id, false); err != nil {
		return err
	}
	cluster := uint64(s.committed().ClusterID())
	if h.GetCluster() != 0 && h.GetCluster() != cluster {
		return status.Error(codes.FailedPrecondition, errOtherCluster.Error())
	}
	if _, ok := l.raftNode.server(id); !ok {
		return status.Error(codes.PermissionDenied, state.ErrNoMember.Error())
	}
	l.noteFormerContact(id, h.GetSilence())
	if err := l.raftNode.awaitFuture(l.raftNode.raft.Barrier(barrierLimit)); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	err = stream.Send(&metapb.FromLeader{Welcome: &metapb.Welcome{
		Commit: s.indexes.raftApplied.load(), Term: l.raftNode.raft.CurrentTerm(), Cluster: cluster, Member: true,
	}})
	if err != nil {
		return err
	}
	return l.serveMember(stream, id)
}

// serveMember exchanges messages with one member until the stream or the leadership ends.
func (l *leadership) serveMember(stream metapb.Meta_ForwardServer, id message.NodeID) error {
	var echo atomic.Int64
	var resigned atomic.Bool
	answerDue := make(chan struct{}, 1)
	ctx, fail := context.WithCancelCause(stream.Context())
	defer fail(nil)
	l.store.wg.Go(func() {
		for {
			m, err := stream.Recv()
			if err != nil {
				fail(err)
				return
			}
			if c := m.GetCommands(); len(c) > 0 {
				l.batcher.submit(commandBatch{commands: c, fail: fail})
				continue
			}
			if l.onReport(id, m) {
				echo.Store(m.GetSent())
			}
			if m.GetResigned() && !resigned.Swap(true) {
				l.store.onMemberResigned(id)
			}
			latch.Signal(answerDue)
		}
	})
	for {
		if _, ok := l.raftNode.server(id); !ok {
			return status.Error(codes.PermissionDenied, state.ErrNoMember.Error())
		}
		v, changed := l.store.indexes.visible.get()
		if err := stream.Send(&metapb.FromLeader{
			Visible: v, Echo: echo.Load(), Resigned: resigned.Load(), Settled: l.store.HasCommittedRetainedAt(v),
		}); err != nil {
			return err
		}
		select {
		case <-l.ctx.Done():
			return status.Error(codes.Unavailable, "leadership ended")
		case <-ctx.Done():
			return status.Error(codes.Aborted, context.Cause(ctx).Error())
		case <-changed:
		case <-answerDue: // at least once per reportEvery
		}
	}
}

// Control implements metapb.MetaServer. Only members may change the membership; any node may ask
// about, or remove, itself. Members forward such requests to the leader.
func (g *service) Control(ctx context.Context, r *metapb.ControlRequest) (*metapb.ControlResponse, error) {
	subject := message.NodeID(r.GetRemove())
	if r.GetProbe() != nil {
		subject = message.NodeID(r.GetProbe().GetNode())
	}
	if err := g.store.checkCaller(ctx, subject, true); err != nil {
		return nil, err
	}
	resp, err := g.store.sendControl(ctx, r)
	if err != nil {
		return nil, encodeError(err)
	}
	return resp, nil
}

// checkCaller refuses a call unless it comes from the node subject or, if anyMember is set, from any member.
func (s *Store) checkCaller(ctx context.Context, subject message.NodeID, anyMember bool) error {
	if s.cfg.Caller == nil {
		return nil
	}
	id, ok := s.cfg.Caller(ctx)
	_, isMember := s.committed().Member(id)
	isAllowed := id == subject || anyMember && isMember
	if ok && isAllowed {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "node %s is not a member of this cluster", id)
}
