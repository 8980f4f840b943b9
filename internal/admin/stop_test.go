package admin

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// stoppablePeer is another node that accepts every call while it has a link.
type stoppablePeer struct {
	grpc.ClientConnInterface
	incarnation  uint32
	isPortClosed bool
}

func (p *stoppablePeer) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return nil
}
func (p *stoppablePeer) Incarnation(string) uint32                 { return p.incarnation }
func (p *stoppablePeer) IsPortClosed(context.Context, string) bool { return p.isPortClosed }

func TestUnreachableNodeCountsAsStoppedOnlyWithEvidence(t *testing.T) {
	for _, tc := range []struct {
		name  string
		first *pb.StopNodeRequest
		later stoppablePeer
		want  bool
	}{
		{"stopped", &pb.StopNodeRequest{}, stoppablePeer{incarnation: 1, isPortClosed: true}, true},
		{"no answer from the host", &pb.StopNodeRequest{}, stoppablePeer{incarnation: 1}, false},
		{"started again, and now behind a firewall", &pb.StopNodeRequest{}, stoppablePeer{incarnation: 2, isPortClosed: true}, false},
		{"never stopped, but behind a firewall", &pb.StopNodeRequest{DryRun: true}, stoppablePeer{incarnation: 1, isPortClosed: true}, false},
	} {
		peer := &stoppablePeer{incarnation: 1}
		s := &Server{cfg: Config{Peers: fakePeers{"n2": peer}, PeerProcesses: peer}}
		if _, err := s.forwardStop(t.Context(), "n2", pb.NodeService_StopNode_FullMethodName, tc.first); err != nil {
			t.Fatal(err)
		}
		*peer, s.cfg.Peers = tc.later, fakePeers{"n2": nil}
		_, err := s.forwardStop(t.Context(), "n2", pb.NodeService_StopNode_FullMethodName, &pb.StopNodeRequest{})
		e, ok := errors.AsType[*apierror.Error](err)
		if !ok || (e.Metadata[apierror.GoalReached] != "") != tc.want {
			t.Errorf("%s: got %#v, want the goal reached: %v", tc.name, err, tc.want)
		}
	}
}

// refusingPeer is a node that has stopped so recently that its link still counts as up.
type refusingPeer struct{ grpc.ClientConnInterface }

func (refusingPeer) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.Unavailable, "connection refused")
}

func TestRefusedConnectionMeansThatTheNodeIsDown(t *testing.T) {
	s := &Server{cfg: Config{Peers: fakePeers{"n2": refusingPeer{}}}}
	_, err := s.forwardUnary(t.Context(), "n2", pb.NodeService_GetNodeStatus_FullMethodName, &pb.GetNodeStatusRequest{})
	if e, ok := errors.AsType[*apierror.Error](err); !ok || e.Reason != pb.ErrorReason_ERROR_REASON_NODE_DOWN {
		t.Errorf("got %v, want the reason NODE_DOWN", err)
	}
}
