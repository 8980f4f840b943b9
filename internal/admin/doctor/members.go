package doctor

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/display"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// This file describes the problems of the members. Each command that it advises must work in the state that it is advised for.

func clusterProblems(view *pb.ShowClusterResponse) []Problem {
	var out []Problem
	for _, p := range view.GetParted() {
		parted := Problem{
			kind: finding.NodeRemoved, Manual: remedy.NodeReturned,
			severity: upcoming,
			Text:     p.GetNode() + " was removed in a forced recovery",
			Help:     "It must join the cluster again. On that node:",
			Steps:    steps(remedy.JoinCluster.With("discovery-node", cmp.Or(p.GetDiscoveryNode(), view.GetNode()))),
		}
		if p.GetKind() == pb.PartingKind_PARTING_KIND_DIVERGED {
			parted.kind, parted.severity, parted.Manual = finding.NodeDiverged, unavailable, remedy.Diverged
			parted.Text = p.GetNode() + " and this cluster have been running separately since a forced recovery"
			parted.Help = "Choose the cluster to keep. To keep this one, join the other node to it. On that node:"
		}
		if p.GetNode() == view.GetNode() { // its list of members is that of a cluster that no longer exists
			parted.severity = unavailable
			return []Problem{parted}
		}
		out = append(out, parted)
	}
	if isWitnessAlone(view) {
		out = append(out, loneWitnessProblem(view))
	}
	if !view.GetHasQuorum() {
		out = append(out, quorumProblem(view))
	}
	if a := readiness.AdviseNetsplit(view); a != nil {
		out = append(out, Problem{kind: a.Kind, Manual: remedy.TwoNodes, severity: upcoming, Text: a.Text, Help: a.Help, Steps: steps(a.Step)})
	}
	out = append(out, weaknessProblems(view)...)
	for _, m := range view.GetMembers() {
		switch {
		case !m.GetRunning():
			p := downProblem(view, m)
			p.downNode = m.GetNode()
			out = append(out, p)
		case readiness.HasReason(m, readiness.NewDisk):
			out = append(out, newDiskProblem(m, finding.NotReadyNewDisk))
		case m.GetDiverged():
			out = append(out, Problem{
				kind: finding.NodeDiverged, Manual: remedy.Diverged,
				severity: unavailable, Text: m.GetNode() + " continued without the other nodes, and its data has diverged",
				Help: "Choose the cluster to keep, and join the nodes of the other to it.",
			})
		case m.GetCordoned():
			out = append(append(out, cordonProblem(view, m)), readinessProblems(m)...)
		default:
			out = append(out, readinessProblems(m)...)
		}
	}
	return out
}

func quorumProblem(view *pb.ShowClusterResponse) Problem {
	effect := "Clients are served only as far as the allow_*_during_netsplit settings permit."
	if readiness.HasWitness(view) {
		effect = "The cluster has a witness, so only a majority serves clients."
	} else if readiness.ServesAlone(view) {
		effect = view.GetNode() + " keeps serving clients, including those with durable sessions."
	}
	action := "Start the nodes that are down. To list them:"
	if slices.ContainsFunc(view.GetMembers(), isRunningUnlinked) && !hasStoppedMember(view) {
		action = "The other nodes are running. To see why their links are down:"
	}
	return Problem{
		kind: finding.NoQuorum, Manual: remedy.NodeDown,
		severity: outage, Text: "The cluster has no quorum: a majority of the nodes is unreachable",
		Help:  effect + " Users, rules and API keys cannot be added. " + action,
		Steps: steps(remedy.ShowCluster.With()),
	}
}

func downProblem(view *pb.ShowClusterResponse, m *pb.Member) Problem {
	if p, ok := findLinkProblem(m); ok {
		if p.kind == finding.NewDisk && isWitnessAlone(view) {
			p.Help = "If its disk is only not mounted, stop its broker and mount the disk. It can be replaced only while another data node is running."
			p.Manual, p.Steps = remedy.OnlyWitnessLeft, nil
		}
		return p
	}
	p := Problem{
		kind: finding.NodeDown, Manual: remedy.NodeDown,
		severity: unavailable, Text: m.GetNode() + " " + absence(m),
		Help: describeLink(m) + describeQueues(m) + "Start the broker on that node, even if it has a new disk.",
	}
	if m.GetWitness() && view.GetHasQuorum() {
		p.severity, p.Help = upcoming, "It is a witness, so clients notice nothing until another node fails. "+p.Help
	}
	switch {
	case hasRunningMajority(view) && !view.GetHasQuorum(): // no removal works during an election
	case isWitnessAlone(view): // loneWitnessProblem has the advice
	case m == readiness.FindWitnessOfPair(view):
		p.Help += " Until then, even a planned stop of a data node ends the service. If that takes long, return to a plain pair now, " +
			"and join the witness again later:"
		p.Manual, p.Steps = remedy.WitnessDown, steps(remedy.RemoveNode.With("node", m.GetNode()))
	case hasRunningMajority(view):
		p.Help += " If the node is permanently lost, remove it from the cluster:"
		p.Steps = steps(remedy.RemoveNode.With("node", m.GetNode()))
	default:
		p.Help += " If all unreachable nodes are permanently lost, force a recovery without them:"
		p.Steps = steps(remedy.ForceLeave.With("node", m.GetNode(), "--accept-risk", "quorum-loss"))
	}
	return p
}

func hasRunningMajority(view *pb.ShowClusterResponse) bool {
	voters, running := 0, 0
	for _, m := range view.GetMembers() {
		if m.GetRole() == pb.MemberRole_MEMBER_ROLE_NON_VOTER {
			continue
		}
		if voters++; m.GetRunning() {
			running++
		}
	}
	return running > voters/2
}

func cordonProblem(view *pb.ShowClusterResponse, m *pb.Member) Problem {
	p := Problem{
		kind: finding.NodeCordoned, Manual: remedy.Cordoned,
		Text: m.GetNode() + " is cordoned and accepts no new connections", Help: "To end the cordon:",
		Steps: steps(remedy.UncordonNode.With("--node", m.GetNode())),
	}
	if !slices.ContainsFunc(readiness.ListDataNodes(view), func(o *pb.Member) bool { return o.GetRunning() && !o.GetCordoned() }) {
		p.severity, p.Text = outage, p.Text+", and neither does any other node"
	}
	if len(view.GetMembers()) == 1 { // a node that was removed from its cluster requires the flag
		p.Help = "If it was removed from a cluster, join it to one first. To let it serve clients on its own:"
		p.Steps = steps(remedy.UncordonNode.With("--node", m.GetNode(), "--standalone", ""))
	}
	return p
}

// readinessProblems returns the reasons why a running member is not ready.
func readinessProblems(m *pb.Member) (out []Problem) {
	if m.Ready == nil || m.GetReady() {
		return nil
	}
	for _, r := range m.GetNotReadyReasons() {
		p := Problem{
			kind: finding.NotReady(r.GetCode()), Manual: remedy.NotReady,
			severity: unavailable, Text: m.GetNode() + " is not ready: " + r.GetText(), Help: r.GetHelp(),
		}
		if r.GetCode() == readiness.ListenerStopped {
			p.Help, p.Steps = p.Help+" To find it:", steps(remedy.ShowListeners.With("--node", m.GetNode()))
		}
		out = append(out, p)
	}
	return out
}

func absence(m *pb.Member) string {
	if m.GetSince() == nil {
		return "is down"
	}
	return "has been down for " + display.Span(time.Since(m.GetSince().AsTime()))
}
