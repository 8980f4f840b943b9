package console

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
)

// errNoNode refuses a form that would otherwise act on the node that serves the console.
var errNoNode = status.Error(codes.InvalidArgument, "the name of the node is missing")

// drainNode responds when the last client is disconnected.
func (s *Console) drainNode(r *request) error {
	if r.PostForm.Get("node") == "" {
		return errNoNode
	}
	r.removeDeadlines()
	var result *pb.DrainResult
	stream, err := pb.NewMaintenanceServiceClient(r.conn).DrainNode(r.addressNode(), &pb.DrainNodeRequest{AcceptOutage: r.PostForm.Has("accept_outage")})
	if err := receiveAll(stream, err, func(resp *pb.DrainNodeResponse) { result = resp.GetResult() }); err != nil {
		return err
	}
	if result == nil {
		return status.Error(codes.Unavailable, "the drain ended without a result; repeat it")
	}
	return s.confirmOnNodes(r, pageURL("nodes"), "node-drained", &pb.Effect{Changed: result.GetChanged()}, nil)
}

func (s *Console) uncordonNode(r *request) error {
	if r.PostForm.Get("node") == "" {
		return errNoNode
	}
	resp, err := pb.NewMaintenanceServiceClient(r.conn).UncordonNode(r.addressNode(), &pb.UncordonNodeRequest{})
	if err != nil {
		return err
	}
	return s.confirmOnNodes(r, pageURL("nodes"), "node-uncordoned", &pb.Effect{Changed: resp.GetChanged()}, nil)
}

// IsLastOpen reports whether a drain of a node would leave the cluster without a node that accepts clients.
func (p nodePage) IsLastOpen(node string) bool {
	for _, m := range p.Cluster.GetMembers() {
		if readiness.AcceptsClients(m) && m.GetNode() != node {
			return false
		}
	}
	return true
}
