package doctor

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

// This file describes the work that waits for another node.

// waitsMetric is above 0 while a node has such work.
const waitsMetric = "cluster_waits"

// readWaits returns the waits of the node that ctx addresses.
func readWaits(ctx context.Context, conn grpc.ClientConnInterface) ([]*pb.Wait, error) {
	status, err := pb.NewNodeServiceClient(conn).GetNodeStatus(ctx, &pb.GetNodeStatusRequest{})
	return status.GetWaits(), err
}

// waitProblems leaves out the problems that the verdicts of groups report completely.
func waitProblems(node string, list []*pb.Wait) (out []Problem) {
	for _, w := range list {
		p := Problem{
			kind: finding.WorkWaiting, Manual: remedy.Waits, severity: upcoming, amount: w.GetCount(),
			Text: strings.TrimSuffix(w.GetText(), "."), Help: w.GetHelp(), Steps: waitreport.ListSteps(node, w), command: w.GetCommand(),
			awaited: []string{w.GetAwaitedNode()},
		}
		switch {
		case w.GetKind() == string(waits.HeldWork): // it includes the messages of sessions
			p.kind, p.Manual = finding.WorkHeld, remedy.PowerCut
		case !w.GetIsProblem():
			p.severity = noted
		case w.GetKind() == string(waits.Takeover): // it includes bridges, and groups that only the other node knows
		case w.GetGroups() > 0 && w.GetMessages() == 0:
			continue
		}
		out = append(out, p)
	}
	return out
}
