package meta

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
