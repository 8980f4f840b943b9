package doctor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// This file describes the problems of the members, of their links and of their second copies. Each command that it advises must work in
// the state that it is advised for.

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

// findLinkProblem returns the problem of a member whose broker is running, but cannot be linked. Starting it would not help.
func findLinkProblem(m *pb.Member) (Problem, bool) {
	switch link := m.GetLinkProblem(); link.GetKind() {
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_COOKIE:
		return Problem{
			kind: finding.CookieMismatch, Manual: remedy.Cookie, severity: unavailable, Text: m.GetNode() + " is running with another cookie",
			Help:  "Put the same distributed_cookie into the files of all nodes. Then rotate the cookie on a node whose file you have changed since its start:",
			Steps: steps(remedy.RotateCookie.With()),
		}, true
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_CERTIFICATE:
		return Problem{
			kind: finding.LinkCertificate, Manual: remedy.LinkCertificates, severity: unavailable,
			Text: m.GetNode() + " is running, but a certificate of the cluster port is refused",
			Help: "Give all nodes valid certificates of one CA, or none. Restart a node whose settings you change. The error was: " + link.GetText(),
		}, true
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_NEW_DISK:
		p := newDiskProblem(m, finding.NewDisk)
		p.Help = describeQueues(m) + p.Help
		return p, true
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_TOO_OLD:
		return Problem{
			kind: finding.VersionTooOld, Manual: remedy.OldRelease, severity: unavailable,
			Text: m.GetNode() + " is running a release that is too old for a rolling upgrade",
			Help: "It cannot connect to this node, and may serve clients on its own. The error was: " + link.GetText(),
		}, true
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_CUT_OFF:
		return Problem{
			kind: finding.NotReadyCutOff, Manual: remedy.FailedLink, severity: unavailable,
			Text: m.GetNode() + " is running, but cannot connect to another member",
			Help: "Check the network between all nodes, in both directions. The log of that node names the member. The node returns by itself.",
		}, true
	default:
		var none Problem
		return none, false
	}
}

// newDiskProblem describes a node with a new disk, as its cluster or the node itself sees it.
func newDiskProblem(m *pb.Member, kind finding.Kind) Problem {
	return Problem{
		kind: kind, Manual: remedy.NewDisk, severity: unavailable, Text: m.GetNode() + " has started without its data",
		Help:  "If its disk is only not mounted, stop its broker and mount the disk. If the disk is lost, bring the node back:",
		Steps: steps(remedy.ReplaceNode.With("node", m.GetNode())),
	}
}

func isRunningUnlinked(m *pb.Member) bool {
	_, ok := findLinkProblem(m)
	return ok
}

// isHolderUnlinked reports whether the holder of a member's copy has a problem of findLinkProblem.
func isHolderUnlinked(view *pb.ShowClusterResponse, m *pb.Member) bool {
	return slices.ContainsFunc(view.GetMembers(), func(o *pb.Member) bool { return o.GetNode() == m.GetCopyHolder() && isRunningUnlinked(o) })
}

// hasStoppedMember reports whether starting some member could restore the quorum.
func hasStoppedMember(view *pb.ShowClusterResponse) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool { return !m.GetRunning() && !isRunningUnlinked(m) })
}

// describeLink returns a sentence about the link to a member that is down, or "" if nothing is known.
func describeLink(m *pb.Member) string {
	switch link := m.GetLinkProblem(); link.GetKind() {
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_UNSPECIFIED:
		return ""
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_NO_ANSWER:
		return "It does not answer (" + link.GetText() + "), so check its host and the network. "
	default:
		return "The link is down: " + link.GetText() + ". "
	}
}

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

// copyGrace is how long after the start of a node or of its holder a copy may catch up without being a problem. Every start and
// every join is followed by a transfer, and doctor would otherwise fail in a script that has just waited for the cluster.
const copyGrace = 5 * time.Minute

// copyMissingMetric is 1 while a node should have a second copy, but has no current one.
const copyMissingMetric = "message_store_copy_missing"

// refusesWithoutCopy reports whether the node that ctx addresses refuses messages while it has no current copy.
func refusesWithoutCopy(ctx context.Context, conn grpc.ClientConnInterface) (bool, error) {
	const key = "message_store.without_copy"
	resp, err := pb.NewSettingServiceClient(conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: []string{key}})
	return slices.ContainsFunc(resp.GetNodes(), func(n *pb.NodeSettings) bool {
		return slices.ContainsFunc(n.GetSettings(), func(s *pb.Setting) bool { return s.GetKey() == key && s.GetValue() == "refuse" })
	}), err
}

// copyProblems returns the running members whose copy is not current.
func copyProblems(view *pb.ShowClusterResponse) (out []Problem) {
	for _, m := range view.GetMembers() {
		p := Problem{
			kind: finding.CopyBehind, Manual: remedy.CopyMissing,
			severity: upcoming, Text: m.GetNode() + " has no current second copy of its messages: ", Steps: steps(remedy.ShowCluster.With()),
		}
		switch state := m.GetCopyState(); {
		case !m.GetRunning() || m.GetDiverged() || isHolderUnlinked(view, m): // clusterProblems reports the cause
			continue
		case state == pb.CopyState_COPY_STATE_HOLDER_DOWN:
			p.kind = finding.CopyHolderDown
			p.Text += m.GetCopyHolder() + ", which holds the copy, is down"
			p.Help = "Start that node. If another data node is running, it gets a new copy after message_store.new_copy_after."
		case state == pb.CopyState_COPY_STATE_CATCHING_UP && !isNew(view, m.GetNode()) && !isNew(view, m.GetCopyHolder()):
			p.Text += "the copy on " + m.GetCopyHolder() + " is still catching up"
			p.Help = "If this lasts, check the free disk space and the log of that node, and raise message_store.copy_rate."
		default:
			continue
		}
		out = append(out, p)
	}
	return out
}

// isNew reports whether a node has started within copyGrace.
func isNew(view *pb.ShowClusterResponse, node string) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool {
		return m.GetNode() == node && m.GetSince() != nil && time.Since(m.GetSince().AsTime()) < copyGrace
	})
}

// describeQueues says whether the queues of a member that is down are available. It returns "" if the member keeps one copy.
func describeQueues(m *pb.Member) string {
	if m.GetCopyStale() {
		return "Its queues are unavailable. " + readiness.ExplainStaleCopy(m) + ". "
	}
	switch m.GetCopyState() {
	case pb.CopyState_COPY_STATE_CURRENT:
		return "Its clients get their queues from the second copy on " + m.GetCopyHolder() + " when they reconnect. "
	case pb.CopyState_COPY_STATE_CATCHING_UP:
		return "Its queues are unavailable, because their second copy on " + m.GetCopyHolder() + " is behind. "
	case pb.CopyState_COPY_STATE_HOLDER_DOWN:
		return "Its queues are unavailable, because " + m.GetCopyHolder() + ", which holds their second copy, is down too. "
	default:
		return ""
	}
}
