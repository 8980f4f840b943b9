package console

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// showCluster returns the cluster and the names of the members that can be asked.
func (r *request) showCluster() (*pb.ShowClusterResponse, []string, error) {
	view, err := pb.NewClusterServiceClient(r.conn).ShowCluster(r.Context(), &pb.ShowClusterRequest{})
	return view, fanout.ListRunning(view), err
}

// listDownNodes returns a failure for each node that is not running.
func listDownNodes(view *pb.ShowClusterResponse) (failures []*pb.NodeFailure) {
	for _, m := range view.GetMembers() {
		if !m.GetRunning() {
			failures = append(failures, &pb.NodeFailure{Node: m.GetNode(), Message: "the node is down"})
		}
	}
	return failures
}

// sessionPage is a part of a list of sessions.
type sessionPage struct {
	Rows    []*pb.SessionRow
	Summary *pb.ShowSessionsSummary
}

// HasMore reports whether other rows follow.
func (p sessionPage) HasMore() bool { return p.Summary.GetNextPageToken() != "" }

func (r *request) showSessions(req *pb.ShowSessionsRequest) (sessionPage, error) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var page sessionPage
	stream, err := pb.NewSessionServiceClient(r.conn).ShowSessions(ctx, req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.ShowSessionsResponse) {
		page.Rows = append(page.Rows, resp.GetRows()...)
		if resp.GetSummary() != nil {
			page.Summary = resp.GetSummary()
		}
	})
	return page, err
}

func requireEqual(field, value string) *pb.Filter {
	return &pb.Filter{Field: field, Operator: pb.Filter_OPERATOR_EQUAL, Value: value}
}
