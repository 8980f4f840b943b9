package doctor

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

// This file finds the problems that are only consequences of a node that is down.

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
