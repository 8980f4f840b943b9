package admin

import (
	"cmp"
	"context"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

type nodeService struct {
	pb.UnsafeNodeServiceServer // a new method must not compile until written
	s                          *Server
}

func (n nodeService) GetNodeStatus(ctx context.Context, req *pb.GetNodeStatusRequest) (status *pb.GetNodeStatusResponse, err error) {
	if status = n.s.cfg.Node.Status(); req.GetOwnSubscriptions() {
		status.NumSubscriptions, err = n.countOwnSubscriptions(ctx)
	}
	if req.GetRuleWarnings() {
		status.RuleWarnings = n.s.cfg.Access.ListRuleMistakes()
		status.RefusedSubscriptions = n.s.cfg.Access.ListRefusedSubscriptions()
	}
	if req.GetFullLimits() {
		status.FullLimits = n.s.cfg.ListFullLimits()
	}
	if req.GetClientTroubles() {
		for _, t := range n.s.cfg.ListTroubles() {
			status.ClientTroubles = append(status.ClientTroubles, &pb.ClientTrouble{
				Kind: troubleKinds[t.Kind], ClientId: t.Session.ClientID, Mountpoint: t.Session.Mountpoint,
				Cause: strings.ToValidUTF8(t.Cause, "?"), Count: int64(t.Count),
			})
		}
	}
	return status, err
}

var troubleKinds = [...]pb.ClientTrouble_Kind{
	session.FellBehind: pb.ClientTrouble_KIND_FELL_BEHIND, session.Loops: pb.ClientTrouble_KIND_LOOPS, session.Blocks: pb.ClientTrouble_KIND_BLOCKS,
}

// countOwnSubscriptions returns the number of subscriptions of the sessions that belong to this node.
func (n nodeService) countOwnSubscriptions(ctx context.Context) (count int64, err error) {
	scanErr := n.s.cfg.Sessions.Each(ctx, search.Scope{IsQuick: true}, func(s *session.Info) bool {
		if n.s.cfg.Owners.Owner(s.ID) == n.s.cfg.Name {
			var subs []message.Subscription
			subs, err = n.s.cfg.Sessions.Subscriptions(ctx, s.ID)
			count += int64(len(subs))
		}
		return err == nil
	})
	return count, cmp.Or(err, scanErr)
}

func (n nodeService) PingNode(context.Context, *pb.PingNodeRequest) (*pb.PingNodeResponse, error) {
	return n.s.cfg.Node.Ping(), nil
}

// readStatus returns the status of a member, which may be this node.
func (s *Server) readStatus(ctx context.Context, node string) (*pb.GetNodeStatusResponse, error) {
	return askNode(ctx, s, target{}, node, &pb.GetNodeStatusRequest{}, nodeService{s: s}.GetNodeStatus)
}

// stopAnswerTime is how long a node waits after the end of StopNode for the answer to be sent, which gRPC does not report.
const stopAnswerTime = 100 * time.Millisecond

func (n nodeService) StopNode(ctx context.Context, req *pb.StopNodeRequest) (*pb.StopNodeResponse, error) {
	resp := &pb.StopNodeResponse{Node: n.s.cfg.Name, Sessions: n.s.cfg.Node.Status().GetNumOnline()}
	resp.Warnings = readiness.WarnOfStop(n.s.cfg.Cluster.Show())
	if !req.GetDryRun() {
		context.AfterFunc(ctx, func() { time.AfterFunc(stopAnswerTime, n.s.cfg.Stop) }) // ctx ends with the call
	}
	return resp, nil
}

// PeerProcesses reports on the processes of other nodes.
type PeerProcesses interface {
	// Incarnation returns a number that changes when the node rejoins the cluster after a start.
	Incarnation(name string) uint32
	// IsPortClosed reports whether the node's host refuses a connection to the cluster port now.
	IsPortClosed(ctx context.Context, name string) bool
}

// forwardStop stops another node. A node that is unreachable may still be serving clients, and a firewall can refuse
// connections too. So the node counts as stopped only if it has accepted an earlier call, has not rejoined the cluster
// since then, and its port is closed.
func (s *Server) forwardStop(ctx context.Context, name, method string, req *pb.StopNodeRequest) (any, error) {
	processes := s.cfg.PeerProcesses
	incarnation := processes.Incarnation(name)
	resp, err := s.forwardUnary(ctx, name, method, req)
	if err == nil {
		if !req.GetDryRun() {
			s.stoppedPeers.Store(name, incarnation)
		}
		return resp, nil
	}
	if stopped, ok := s.stoppedPeers.Load(name); ok && stopped == incarnation && processes.IsPortClosed(ctx, name) {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, name+" has already been stopped", "node", name).MarkGoalReached()
	}
	return nil, err
}

type storageService struct {
	pb.UnsafeStorageServiceServer // a new method must not compile until written
	s                             *Server
}

func (v storageService) VerifyNode(req *pb.VerifyNodeRequest, stream pb.StorageService_VerifyNodeServer) error {
	result, err := v.s.cfg.Verify(req, func(p *pb.VerifyProgress) error {
		if err := stream.Context().Err(); err != nil {
			return err
		}
		return stream.Send(&pb.VerifyNodeResponse{Event: &pb.VerifyNodeResponse_Progress{Progress: p}})
	})
	if err != nil {
		return err
	}
	return stream.Send(&pb.VerifyNodeResponse{Event: &pb.VerifyNodeResponse_Result{Result: result}})
}

// longestWait bounds one call that waits. The caller repeats the call, and its credentials are then checked again.
const longestWait = time.Minute

type readinessService struct {
	pb.UnsafeReadinessServiceServer // a new method must not compile until written
	s                               *Server
}

func (r readinessService) WaitForCluster(ctx context.Context, req *pb.WaitForClusterRequest) (*pb.WaitForClusterResponse, error) {
	if err := checkMaxWait(req.GetMaxWait().AsDuration()); err != nil {
		return nil, err
	}
	return readiness.WaitForCluster(ctx, r.fetchCluster, req)
}

func (r readinessService) CheckSafeToStop(ctx context.Context, req *pb.CheckSafeToStopRequest) (*pb.CheckSafeToStopResponse, error) {
	if err := checkMaxWait(req.GetMaxWait().AsDuration()); err != nil {
		return nil, err
	}
	// The check of the restart comes first, because that of the cluster may use up the caller's time.
	return r.s.cfg.CheckRestart(ctx).CheckSafeToStop(ctx, r.fetchCluster, req)
}

func (r readinessService) ReserveStop(ctx context.Context, req *pb.ReserveStopRequest) (*pb.ReserveStopResponse, error) {
	limit := cmp.Or(req.GetTimeLimit().AsDuration(), readiness.DefaultReservation)
	if limit < 0 {
		return nil, invalidArgument("time_limit", "time_limit must be positive")
	}
	if err := checkMaxWait(req.GetMaxWait().AsDuration()); err != nil {
		return nil, err
	}
	restart := r.s.cfg.CheckRestart(ctx)
	isMember := restart.Standing != readiness.Removed
	check, err := restart.CheckSafeToStop(ctx, r.fetchCluster, &pb.CheckSafeToStopRequest{MaxWait: req.GetMaxWait()})
	if check.GetSafeToStop() && isMember && !req.GetDryRun() {
		check, err = r.s.cfg.Reserver.Reserve(ctx, r.fetchCluster, limit)
	}
	if err != nil {
		return nil, err
	}
	return &pb.ReserveStopResponse{
		SafeToStop: check.GetSafeToStop(), Problem: check.GetProblem(), Node: check.GetNode(), Warnings: check.GetWarnings(), Lasting: check.GetLasting(),
		Effect: newEffect(req, counts{"stops_reserved": oneIf(check.GetSafeToStop() && isMember)}),
	}, nil
}

func (r readinessService) fetchCluster(ctx context.Context) (*pb.ShowClusterResponse, error) {
	return clusterService{s: r.s}.ShowCluster(ctx, &pb.ShowClusterRequest{})
}

func checkMaxWait(d time.Duration) error {
	if d < 0 || d > longestWait {
		return invalidArgument("max_wait", "max_wait must be between 0s and 60s; to wait longer, repeat the call")
	}
	return nil
}
