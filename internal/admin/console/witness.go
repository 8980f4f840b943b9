package console

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
)

// weaknessProblems returns the reasons why the next failure may stop the cluster.
func weaknessProblems(view *pb.ShowClusterResponse) (out []problem) {
	for _, w := range readiness.FindWeaknesses(view) {
		p := problem{kind: w.Kind, Manual: remedy.Witness, severity: upcoming, Text: w.Text, Help: w.Help, Command: w.Command}
		if w.Weight == readiness.Remark {
			p.severity = noted
		}
		if w.Kind == finding.ZoneIndispensable {
			p.Manual = remedy.Zones
		}
		out = append(out, p)
	}
	return out
}

// isWitnessAlone reports whether a witness reaches no data node. No removal, replacement or recovery works then.
func isWitnessAlone(view *pb.ShowClusterResponse) bool {
	return readiness.HasWitness(view) && !slices.ContainsFunc(readiness.ListDataNodes(view), (*pb.Member).GetRunning)
}

func loneWitnessProblem(view *pb.ShowClusterResponse) problem {
	if len(readiness.ListDataNodes(view)) == 0 {
		return problem{
			kind: finding.WitnessWithoutPair, Manual: remedy.Witness, severity: outage, Text: "The witness " + view.GetNode() + " has no data nodes",
			Help: "No node accepts clients. Join the witness to the data nodes with mqadmin cluster join.",
		}
	}
	return problem{
		kind: finding.OnlyWitnessLeft, Manual: remedy.OnlyWitnessLeft, severity: outage,
		Text: "The witness " + view.GetNode() + " reaches no node that has the queued messages", Help: membership.LoneWitnessAdvice,
	}
}

func isWitness(view *pb.ShowClusterResponse, node string) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool { return m.GetNode() == node && m.GetWitness() })
}

// countDownDataNodes returns the number of nodes whose sessions a list lacks.
func countDownDataNodes(view *pb.ShowClusterResponse) int {
	return len(slices.DeleteFunc(readiness.ListDataNodes(view), (*pb.Member).GetRunning))
}

// HasZones reports whether any member has a cluster.zone.
func (p nodePage) HasZones() bool {
	return slices.ContainsFunc(p.Nodes, func(n node) bool { return n.GetZone() != "" })
}
