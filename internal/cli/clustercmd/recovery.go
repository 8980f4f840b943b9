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
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return "", err
	}
	plan, err := pb.NewClusterServiceClient(conn).PlanRecovery(ctx, &pb.PlanRecoveryRequest{Node: node})
	if err != nil {
		return "", err
	}
	var lost []string
	for _, m := range plan.GetLost() {
		lost = append(lost, m.GetNode())
		f.Note("%s", lostLine(m))
	}
	if plan.GetComplete() {
		f.Note("the metadata is complete: the remaining nodes have every change that the cluster committed")
	} else {
		f.Note("the metadata may lack the latest changes, because those changes may be stored only on the unreachable nodes")
	}
	return fmt.Sprintf("The cluster will consist of %s, without %s. Continue?", strings.Join(plan.GetMembers(), ", "), strings.Join(lost, ", ")), nil
}

// lostLine describes the data that is lost with a member, unless its disk comes back.
func lostLine(m *pb.LostMember) string {
	line := m.GetNode() + " has been unreachable"
	if at := m.GetLastContact(); at != nil {
		line += " since " + at.AsTime().UTC().Format(time.RFC3339)
	}
	if n := m.GetSessions(); n != 1 {
		return fmt.Sprintf("%s; the messages that it queued for %d durable sessions are lost unless you recover its disk", line, n)
	}
	return line + "; the messages that it queued for 1 durable session are lost unless you recover its disk"
}
