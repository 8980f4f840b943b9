package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// showRecoveryPlan shows the consequences of continuing without a majority, and returns the question for
// confirmation.
func showRecoveryPlan(ctx context.Context, f *command.Factory, node string) (question string, err error) {
	plan, err := command.Ask(ctx, f, pb.NewClusterServiceClient, pb.ClusterServiceClient.PlanRecovery, &pb.PlanRecoveryRequest{Node: node})
	if err != nil {
		return "", err
	}
	down, err := fetchDownMembers(ctx, f)
	if err != nil {
		return "", err
	}
	var lost []string
	for _, m := range plan.GetLost() {
		lost = append(lost, m.GetNode())
		f.Note("%s", lostLine(m, down[m.GetNode()]))
	}
	if plan.GetComplete() {
		f.Note("the metadata is complete: the remaining nodes have every change that the cluster committed")
	} else {
		f.Note("the metadata may lack the latest changes, because those changes may be stored only on the unreachable nodes")
	}
	return fmt.Sprintf("The cluster will consist of %s, without %s. Continue?", strings.Join(plan.GetMembers(), ", "), strings.Join(lost, ", ")), nil
}

// lostLine describes the data that is lost with a member, unless its disk comes back. member has the state of its
// second copy, and may be nil.
func lostLine(m *pb.LostMember, member *pb.Member) string {
	line := m.GetNode() + " has been unreachable"
	if at := m.GetLastContact(); at != nil {
		line += " since " + at.AsTime().UTC().Format(time.RFC3339)
	}
	if m.GetSessions() == 0 {
		return line + "; it has no durable sessions, and its jobs are lost unless a remaining node has their second copy"
	}
	if rescue := describeRescue(member, uint64(max(m.GetSessions(), 0))); rescue != "" {
		return line + "; " + rescue
	}
	if n := m.GetSessions(); n != 1 {
		return fmt.Sprintf("%s; the messages that it queued for %d durable sessions are lost unless you recover its disk", line, n)
	}
	return line + "; the messages that it queued for 1 durable session are lost unless you recover its disk"
}
