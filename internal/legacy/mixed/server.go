package mixed

import (
	"context"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Server answers the calls that only old nodes make.
type Server struct {
	clusterpb.UnsafeStandInServiceServer

	a       *Adapter
	exports exports
}

// NewServer returns a Server that reads and deletes queues through transfers.
func (a *Adapter) NewServer(transfers clusterpb.TransferServiceServer) *Server {
	return &Server{a: a, exports: exports{transfers: transfers}}
}

// RegisterGRPC adds the calls about replicas to the server of the cluster port.
func (s *Server) RegisterGRPC(r grpc.ServiceRegistrar) { clusterpb.RegisterStandInServiceServer(r, s) }

// Intercept is a grpc.UnaryServerInterceptor for Pull and Mark, which belong to a service that package cluster registers.
func (s *Server) Intercept(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	switch req := req.(type) {
	case *clusterpb.PullRequest:
		if err := s.dropCopied(ctx, req); err != nil {
			return nil, err
		}
		return s.exports.answerPull(ctx, req)
	case *clusterpb.MarkRequest:
		return &clusterpb.MarkResponse{}, s.sendMark(ctx, req.GetIndex())
	}
	return next(ctx, req)
}

// dropCopied uses the positions in the request of a member, because this node's metadata may not have them yet.
func (s *Server) dropCopied(ctx context.Context, req *clusterpb.PullRequest) error {
	if len(req.GetCopied()) == 0 {
		return nil
	}
	caller, _ := peer.CallerFrom(ctx)
	if _, isMember := s.a.cfg.Meta.Member(caller.Node); !isMember {
		return nil
	}
	id := message.SessionID{Mountpoint: req.GetSession().GetMountpoint(), ClientID: req.GetSession().GetClientId()}
	return s.a.cfg.DropCopied(ctx, id, req.GetCopied())
}

// sendMark tells the caller that all further frames were addressed at index or later.
func (s *Server) sendMark(ctx context.Context, index uint64) error {
	caller, _ := peer.CallerFrom(ctx)
	if err := s.a.cfg.Meta.WaitApplied(ctx, index); err != nil {
		return err
	}
	tx := s.a.cfg.Txns.Begin(wake.Waker{}) // offers are addressed and sent under this lock
	defer tx.Commit()
	mark := &peer.Publish{Applied: index, Message: &message.Message{QoS: 1}}
	return s.a.cfg.Port.TrySend(caller.Node, mark, tx.LateWaker(), peer.ReplyFunc(nil))
}

// PullCopy refuses; see errOtherVersion.
func (*Server) PullCopy(context.Context, *clusterpb.PullCopyRequest) (*clusterpb.PullCopyResponse, error) {
	return nil, errOtherVersion
}

// ReadSpool returns no frames, because an outbox follows its session by itself.
func (*Server) ReadSpool(_ context.Context, req *clusterpb.ReadSpoolRequest) (*clusterpb.ReadSpoolResponse, error) {
	return &clusterpb.ReadSpoolResponse{Complete: req.GetIndex()}, nil
}

// standIns serves queues from the replicas that this node holds.
type standIns struct {
	cluster.StandIns

	meta *meta.Store
}

// WrapStandIns never reports the replica of an old node as exact. If that node returns without an upgrade, it hands over its
// messages in flight again, so the owner has to avoid their packet identifiers.
func (a *Adapter) WrapStandIns(s cluster.StandIns) cluster.StandIns { return standIns{s, a.cfg.Meta} }

func (s standIns) ReadQueue(ctx context.Context, owner message.NodeID, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	resp, err := s.StandIns.ReadQueue(ctx, owner, req)
	if m, ok := s.meta.Member(message.NodeID(req.GetReplicaOf())); err == nil && ok && m.Level < state.LevelSeals {
		resp.Exact = false
	}
	return resp, err
}
