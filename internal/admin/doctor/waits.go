package doctor

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

// This file describes the work that waits for another node, and finds the problems that are only consequences of a node that is down.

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

// Incident is the absence of some nodes, with all problems that it causes.
type Incident struct {
	// Causes has a problem for each node that is down.
	Causes, Consequences []Problem
}

// Kind identifies the finding.
func (p Problem) Kind() finding.Kind { return p.kind }

// IsCritical reports whether one of the incident's problems is.
func (in Incident) IsCritical() bool {
	return slices.ContainsFunc(in.Causes, Problem.IsCritical) || slices.ContainsFunc(in.Consequences, Problem.IsCritical)
}

// SplitIncident separates the incident from the unrelated problems, and keeps their order. It has no causes while all nodes run.
func SplitIncident(problems []Problem) (in Incident, unrelated []Problem) {
	var down []string
	for _, p := range problems {
		if p.downNode != "" {
			in.Causes, down = append(in.Causes, p), append(down, p.downNode)
		}
	}
	for _, p := range problems {
		switch {
		case p.downNode != "":
		case p.followsFrom(down):
			in.Consequences = append(in.Consequences, p)
		default:
			unrelated = append(unrelated, p)
		}
	}
	return in, unrelated
}

func (p Problem) followsFrom(down []string) bool {
	needOtherNodes := []finding.Kind{
		finding.NoQuorum, finding.OnlyWitnessLeft, finding.CopyHolderDown, finding.CopyRequired,
		finding.NotReadyNoQuorum, finding.NotReadyCutOff, finding.NotReadyCopyMissing, finding.NotReadyPartnerMissing,
	}
	isAwaited := func(node string) bool { return slices.Contains(p.awaited, node) }
	return len(down) > 0 && slices.Contains(needOtherNodes, p.kind) || slices.ContainsFunc(down, isAwaited)
}

// listAwaited returns the nodes for which the jobs of a group wait.
func listAwaited(g *pb.Group) (nodes []string) {
	for _, part := range g.GetPartitions() {
		nodes = append(nodes, part.GetHeldFor())
		for _, w := range part.GetWaits() {
			nodes = append(nodes, w.GetAwaitedNode())
		}
	}
	return nodes
}
