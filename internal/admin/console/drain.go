package console

import (
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// errNoNode refuses a form that would otherwise act on the node that serves the console.
var errNoNode = status.Error(codes.InvalidArgument, "the name of the node is missing")

// drainNode responds when the last client is disconnected.
func drainNode(r *request) (any, error) {
	node := r.formText("node")
	if node == "" {
		return nil, errNoNode
	}
	deadBefore := r.countDeadJobs()
	var result *pb.DrainResult
	req := &pb.DrainNodeRequest{AcceptOutage: r.PostForm.Has("accept_outage")}
	stream, err := pb.NewMaintenanceServiceClient(r.conn).DrainNode(client.OnNode(r.Context(), node), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.DrainNodeResponse) {
		if result = resp.GetResult(); result == nil {
			r.reportProgress(resp.GetProgress().GetDone(), resp.GetProgress().GetTotal())
		}
	})
	if err == nil && result == nil {
		err = status.Error(codes.Unavailable, "the drain ended without a result; repeat it")
	}
	if err != nil {
		return nil, err
	}
	report := effect.Read(result)
	report.Warn(r.describeRemains(node))
	for k, dead := range r.countDeadJobs() {
		if before, isKnown := deadBefore[k]; isKnown && dead > before {
			report.Warn(fmt.Sprintf("during the drain, the group %.200q gave up %s; see its dead letters", k, human.Count(dead-before, "job")))
		}
	}
	return report, nil
}

// countDeadJobs returns how many jobs each group has ever given up. It lacks the groups that it cannot read, which must not prevent a drain.
func (r *request) countDeadJobs() map[groupinfo.Key]uint64 {
	const largestPage = 1000
	counts, req := map[groupinfo.Key]uint64{}, &pb.ShowGroupsRequest{Limit: largestPage}
	for hasMore := true; hasMore; hasMore = req.GetPageToken() != "" {
		resp, _ := pb.NewGroupServiceClient(r.conn).ShowGroups(r.Context(), req)
		for _, g := range resp.GetGroups() {
			counts[groupspec.KeyOf(g)] = g.GetDead()
		}
		req.PageToken = resp.GetNextPageToken()
	}
	return counts
}

// describeRemains returns what a drain has left on a node, or "".
func (r *request) describeRemains(node string) string {
	view, _, _ := r.showCluster() // the drain has succeeded in any case
	for _, m := range view.GetMembers() {
		if m.GetNode() == node && m.GetSessions()+m.GetQueued() > 0 {
			return fmt.Sprintf("%s still has %s and %s; a session moves when its client connects to another node",
				node, display.CountOf(m.GetSessions(), "session"), display.CountOf(m.GetQueued(), "waiting message"))
		}
	}
	return ""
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
