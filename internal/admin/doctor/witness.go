package doctor

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// weaknessProblems returns the reasons why the next failure may stop the cluster.
func weaknessProblems(view *pb.ShowClusterResponse) (out []Problem) {
	for _, w := range readiness.FindWeaknesses(view) {
		p := Problem{kind: w.Kind, Manual: remedy.Witness, severity: upcoming, Text: w.Text, Help: w.Help, Steps: steps(w.Step)}
		if w.Weight == readiness.Remark {
			p.severity = noted
		}
		if w.Kind == finding.ZoneIndispensable {
			p.Manual = remedy.Zones
		}
		if w.Kind == finding.PairIndirect {
			p.Manual = remedy.TwoNodes
		}
		out = append(out, p)
	}
	return out
}

// isWitnessAlone reports whether a witness reaches no data node. No removal, replacement or recovery works then.
func isWitnessAlone(view *pb.ShowClusterResponse) bool {
	return readiness.HasWitness(view) && !slices.ContainsFunc(readiness.ListDataNodes(view), (*pb.Member).GetRunning)
}

func loneWitnessProblem(view *pb.ShowClusterResponse) Problem {
	if len(readiness.ListDataNodes(view)) == 0 {
		return Problem{
			kind: finding.WitnessWithoutPair, Manual: remedy.Witness, severity: outage, Text: "The witness " + view.GetNode() + " has no data nodes",
			Help: "No node accepts clients. Join the witness to the data nodes.", Steps: steps(remedy.JoinCluster.With("discovery-node", "")),
		}
	}
	return Problem{
		kind: finding.OnlyWitnessLeft, Manual: remedy.OnlyWitnessLeft, severity: outage,
		Text: "The witness " + view.GetNode() + " reaches no node that has the queued messages",
		Help: "If a data node still has its disk, start it or repair its network. If all their disks are lost, save the witness's metadata " +
			"in a partial backup. Then start all nodes, including the witness, with empty data directories, form the cluster, and restore " +
			"your latest full backup. If you have none, restore witness.backup.",
		Steps: steps(remedy.SaveBackup.With("", "witness.backup", "--partial", "")),
	}
}

func isWitness(view *pb.ShowClusterResponse, node string) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool { return m.GetNode() == node && m.GetWitness() })
}
