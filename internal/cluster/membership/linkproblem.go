package membership

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// explainLink returns why the link to a member is down, or nil if it is up or the reason is not known yet.
func (l *Links) explainLink(m *state.Member) *pb.LinkProblem {
	err := l.node.Port.ExplainLink(m.ID)
	if err == nil {
		return nil
	}
	address, _ := l.node.Port.Address(m.ID)
	describe := func(kind pb.LinkProblemKind, format string, args ...any) *pb.LinkProblem {
		return &pb.LinkProblem{Kind: kind, Text: fmt.Sprintf(format, args...)}
	}
	_, isTooOld := peer.FindOldNode(err)
	switch other, isWrongNode := peer.FindWrongNode(err); {
	case l.node.Port.IsRefusing(m.ID):
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_NOT_LISTENING, "no program listens at %s", address)
	case errors.Is(err, platform.ErrRefused):
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_NOT_LISTENING, "no program listens at %s, or a firewall rejects the connection", address)
	case isWrongNode && other.Name == m.Name:
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_NEW_DISK, "its broker is running with a new data directory")
	case isWrongNode:
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_REFUSED, "another node, %s, answers at %s", other.Name, address)
	case isTooOld:
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_TOO_OLD, "%v", err)
	case errors.Is(err, peer.ErrWithdrawn):
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_CUT_OFF, "its broker is running, but cannot connect to all members")
	case errors.Is(err, peer.ErrCookie):
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_COOKIE, "its broker is running with another cookie")
	case errors.Is(err, peer.ErrCertificate):
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_CERTIFICATE, "%v", err)
	case errors.Is(err, peer.ErrVersion), errors.Is(err, peer.ErrCluster), errors.Is(err, peer.ErrGeneration),
		errors.Is(err, peer.ErrNotMember), errors.Is(err, peer.ErrDuplicate):
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_REFUSED, "%v", err)
	}
	return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_NO_ANSWER, "%v", err)
}

// failureInterval is the time between two looks at the links that are down.
const failureInterval = 500 * time.Millisecond

// watchFailures reports failed members until this node stops.
func (l *Links) watchFailures() {
	reported := map[message.NodeID]pb.LinkProblemKind{}
	for cadence.Sleep(l.node.Context(), failureInterval) {
		l.reportFailures(reported)
	}
}

// reportFailures logs an error for each member that has had no link for DownAfter without a planned stop, once for each kind of
// problem. reported has the kinds that are logged already.
func (l *Links) reportFailures(reported map[message.NodeID]pb.LinkProblemKind) {
	for _, m := range l.node.Meta.Members() {
		problem, since := l.explainLink(m), l.StateOf(m.ID).Since
		if problem == nil {
			delete(reported, m.ID)
			continue
		}
		kind := problem.GetKind()
		// A member that was down at this node's start may have been stopped as planned.
		isUnplanned := !since.IsZero() && !l.node.Port.HasAnnouncedStop(m.ID)
		isMisconfigured := kind == pb.LinkProblemKind_LINK_PROBLEM_KIND_COOKIE || kind == pb.LinkProblemKind_LINK_PROBLEM_KIND_CERTIFICATE ||
			kind == pb.LinkProblemKind_LINK_PROBLEM_KIND_NEW_DISK || kind == pb.LinkProblemKind_LINK_PROBLEM_KIND_TOO_OLD
		isLasting := time.Since(cmp.Or(since, l.node.Started)) >= l.cfg.DownAfter
		isFailure := isUnplanned || isMisconfigured
		if isFailure && isLasting && reported[m.ID] != kind && !l.cfg.Failover.IsStopping() {
			reported[m.ID] = kind
			l.node.Log.Error("a node has failed or cannot be reached; run: mqadmin doctor", "node", m.Name, "cause", problem.GetText())
		}
	}
}
