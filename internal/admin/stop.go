package admin

import (
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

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
