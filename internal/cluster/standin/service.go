// Package standin serves the queues of a node that is down, from the replica of its message store.
//
// The holder of the replica opens a checkpoint of it as a message store of its own, the stand-in. It adds the messages that
// the other members have spooled for the node, and hands a queue over to the session's new owner as the node itself would.
// The replica and the spools stay unchanged, so the stand-in can be discarded at any moment. The replica's DESIGN.md has the rules.
package standin

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Router delivers spooled and undelivered messages. Implemented by router.Router.
type Router interface {
	AwaitSent(ctx context.Context, index uint64) error
	ListSpooled(v *state.View, node message.NodeID, frame peer.Frame) map[message.SessionID]queue.Delivery
	Reroute(gone message.NodeID, f peer.Frame, isForeign bool, done func(rest peer.Frame))
	Redispatch(ended message.SessionID, d queue.Delivery, stored bool, done func(error))
}

// Config holds the dependencies of a Service.
type Config struct {
	Self   message.NodeID
	FS     vfs.FS
	Meta   *meta.Store
	Port   *peer.Port
	Holder *replica.Holder
	Router Router
	// Store and Spool are this node's own.
	Store  *msgstore.Store
	Spool  peer.Spool
	Dedup  queue.DedupLimits
	Losses *loss.Ledger
	Logger *slog.Logger
}

// Service runs the stand-ins of one node, and reaches those of other nodes. Its methods may be called from any goroutine.
type Service struct {
	cfg  Config
	ctx  context.Context // ends with Run
	stop context.CancelFunc
	// opening is held while a stand-in is looked up or opened. It guards standIns.
	opening  *semaphore.Weighted
	standIns map[message.NodeID]*standIn
	running  sync.WaitGroup // the stand-ins until they are closed
}

// New returns a Service.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, opening: semaphore.NewWeighted(1), standIns: map[message.NodeID]*standIn{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Run empties the replicas of removed nodes until ctx ends, and then closes the stand-ins.
func (s *Service) Run(ctx context.Context) {
	defer context.AfterFunc(ctx, s.stop)()
	emptied := map[state.Replica]bool{}
	for cadence.Sleep(s.ctx, removedInterval) {
		s.finishRemoved(emptied)
	}
	_ = s.opening.Acquire(context.Background(), 1) // no stand-in is opened afterwards
	s.running.Wait()
	s.opening.Release(1)
}

// PullCopy implements handover.StandIns.
func (s *Service) PullCopy(ctx context.Context, holder message.NodeID, req *clusterpb.PullCopyRequest) (*clusterpb.PullCopyResponse, error) {
	if holder == s.cfg.Self {
		return s.handOver(ctx, s.cfg.Self, req)
	}
	conn, err := s.cfg.Port.Conn(ctx, holder)
	if err != nil {
		return nil, err
	}
	return clusterpb.NewStandInServiceClient(conn).PullCopy(ctx, req)
}

const (
	// silenceTimeout is how long after one node another one may notice that a third is down.
	silenceTimeout = 1500 * time.Millisecond
	silencePoll    = 50 * time.Millisecond
)

// handOver answers the owner of a session for a source that is down.
func (s *Service) handOver(ctx context.Context, owner message.NodeID, req *clusterpb.PullCopyRequest) (*clusterpb.PullCopyResponse, error) {
	node, epoch := message.NodeID(req.GetSource()), req.GetPull().GetEpoch()
	// The record is read after the registration. If it does not say Behind then, the source was waiting for its replica
	// for as long as it had the client.
	if err := handover.AwaitRegistration(ctx, s.cfg.Meta, epoch); err != nil {
		return nil, err
	}
	waiting, cancel := context.WithTimeout(ctx, silenceTimeout)
	defer cancel()
	if !cadence.Await(waiting, silencePoll, func() bool { return !s.cfg.Port.IsUp(node) }) {
		return nil, status.Error(codes.FailedPrecondition, "the node that holds its second copy can still reach it")
	}
	in, record, err := s.find(ctx, node)
	if err != nil {
		return nil, err
	}
	defer in.release()
	if id := req.GetStandIn(); id != 0 && id != in.id {
		return nil, status.Error(codes.Aborted, "the second copy was opened again during the transfer")
	}
	resp, err := in.handOver(ctx, owner, req.GetPull())
	if err != nil {
		return nil, err
	}
	resp.Store, resp.Log = record.Store, record.Log
	resp.Exact = record.Log == in.frozen.Log && (record.IsExact() && epoch < state.OverlayIndex(0) || !record.Behind && s.cfg.Holder.IsSealed(node))
	return resp, nil
}

// find returns the stand-in for a node, which the caller has to release. A replica that is behind is used only after its
// node was removed: until then the node may return, and its messages then arrive once and in order.
func (s *Service) find(ctx context.Context, node message.NodeID) (*standIn, state.Replica, error) {
	if err := s.opening.Acquire(ctx, 1); err != nil {
		return nil, state.Replica{}, err
	}
	defer s.opening.Release(1)
	record, ok := s.cfg.Meta.Replica(node)
	_, isMember := s.cfg.Meta.Member(node)
	switch {
	case s.ctx.Err() != nil:
		return nil, record, net.ErrClosed
	case !ok || record.Holder != s.cfg.Self || isMember && record.Behind:
		return nil, record, errNoReplica
	}
	if in := s.standIns[node]; in != nil && (in.frozen.Log == record.Log || !isMember) && in.acquire() {
		return in, record, nil
	}
	frozen, err := s.cfg.Holder.Freeze(node, isUsable(record, isMember))
	if errors.Is(err, replica.ErrNoReplica) && !isMember {
		frozen, err = s.cfg.Holder.Salvage(node)
	}
	if errors.Is(err, replica.ErrNoReplica) {
		return nil, record, errNoReplica
	} else if err != nil {
		return nil, record, err
	}
	in, err := openStandIn(s, node, frozen)
	if err == nil {
		s.standIns[node] = in
	}
	return in, record, err
}

// isUsable returns the test of a replica against its record.
func isUsable(record state.Replica, isMember bool) func(replica.Contents) bool {
	return func(c replica.Contents) bool {
		return c.Store == record.Store && (!isMember || c.Log == record.Log && (c.IsRecent || !record.MayGoAlone))
	}
}

// Fence reports whether this node has a usable replica of a member that is down. If so, the replica stays usable until the
// member returns.
func (s *Service) Fence(node message.NodeID) bool {
	record, ok := s.cfg.Meta.Replica(node)
	return ok && record.Holder == s.cfg.Self && !record.Behind && s.cfg.Holder.Fence(node, isUsable(record, true)) == nil
}

// errNoReplica has the code by which the owner of a session knows that asking again is of no use.
var errNoReplica = status.Error(codes.NotFound, "there is no current second copy of its messages")

// RegisterGRPC adds the calls of other nodes to the server of the cluster port.
func (s *Service) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterStandInServiceServer(r, server{s: s})
}

type server struct {
	clusterpb.UnsafeStandInServiceServer
	s *Service
}

// findCaller returns the calling node if it is a member.
func (s server) findCaller(ctx context.Context) (message.NodeID, error) {
	remote, _ := peer.CallerFrom(ctx)
	if _, ok := s.s.cfg.Meta.Member(remote.Node); !ok {
		return 0, status.Errorf(codes.PermissionDenied, "%s is not a member of this cluster", remote.Name)
	}
	return remote.Node, nil
}

func (s server) PullCopy(ctx context.Context, req *clusterpb.PullCopyRequest) (*clusterpb.PullCopyResponse, error) {
	owner, err := s.findCaller(ctx)
	if err != nil {
		return nil, err
	}
	return s.s.handOver(ctx, owner, req)
}

func (s server) ReadSpool(ctx context.Context, req *clusterpb.ReadSpoolRequest) (*clusterpb.ReadSpoolResponse, error) {
	if _, err := s.findCaller(ctx); err != nil {
		return nil, err
	}
	return s.s.readOwnSpool(ctx, req)
}
