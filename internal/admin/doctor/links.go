package doctor

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// This file describes members whose link is down for a known reason.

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
