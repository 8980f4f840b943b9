package console

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
)

// errNoNode refuses a form that would otherwise act on the node that serves the console.
var errNoNode = status.Error(codes.InvalidArgument, "the name of the node is missing")

// drainNode responds when the last client is disconnected.
func drainNode(r *request) (any, error) {
	if r.formText("node") == "" {
		return nil, errNoNode
	}
	var result *pb.DrainResult
	req := &pb.DrainNodeRequest{AcceptOutage: r.PostForm.Has("accept_outage")}
	stream, err := pb.NewMaintenanceServiceClient(r.conn).DrainNode(client.OnNode(r.Context(), r.formText("node")), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.DrainNodeResponse) { result = resp.GetResult() })
	if err == nil && result == nil {
		err = status.Error(codes.Unavailable, "the drain ended without a result; repeat it")
	}
	return result, err
}

func uncordonNode(r *request) (any, error) {
	if r.formText("node") == "" {
		return nil, errNoNode
	}
	return pb.NewMaintenanceServiceClient(r.conn).UncordonNode(client.OnNode(r.Context(), r.formText("node")), &pb.UncordonNodeRequest{})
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
