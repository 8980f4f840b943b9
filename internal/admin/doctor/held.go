package doctor

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/shellword"
)

// checkHeldWork reports a node of release 0.7 whose stored work waits for the holder of its second copy. Later releases list their
// waits, which console.ListProblems reports.
func (e *examination) checkHeldWork(ctx context.Context, node string) {
	// The other checks report a node that does not answer.
	status, _ := pb.NewNodeServiceClient(e.conn).GetNodeStatus(ctx, &pb.GetNodeStatusRequest{})
	holder := status.GetWorkHeldFor()
	if holder == "" || len(status.GetWaits()) > 0 {
		return
	}
	command := "mqadmin node release-held --node " + shellword.Quote(node)
	e.add(&pb.Problem{
		Kind: string(finding.WorkHeld), Manual: remedy.PowerCut, Check: "status", Command: command,
		Text: node + " holds back its old jobs and QoS 2 messages, because " + holder + " may have delivered them",
		Help: "Start " + holder + ". If that takes too long and the work may be done twice, run: " + command,
	})
}
