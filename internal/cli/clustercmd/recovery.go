package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// recovery shows the consequences of continuing without a majority, and returns the question for
// confirmation.
func recovery(ctx context.Context, f *command.Factory, node string) (question string, err error) {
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
		f.Note("the metadata is complete: every change that the cluster has agreed on is known here")
	} else {
		f.Note("the metadata may lack the latest changes: those that only members which are gone had agreed on")
	}
	return fmt.Sprintf("%s will go on without %s. Go on?", strings.Join(plan.GetMembers(), ", "), strings.Join(lost, ", ")), nil
}

// lostLine describes the data that is lost with a member, unless its disk comes back.
func lostLine(m *pb.LostMember) string {
	line := m.GetNode() + " cannot be reached"
	if at := m.GetLastContact(); at != nil {
		line += " since " + at.AsTime().UTC().Format(time.RFC3339)
	}
	if n := m.GetSessions(); n != 1 {
		return fmt.Sprintf("%s; what it has queued for %d durable sessions is lost unless its disk comes back", line, n)
	}
	return line + "; what it has queued for 1 durable session is lost unless its disk comes back"
}
