package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// explainLink returns why the link to a member is down, or nil if it is up or the reason is not known yet.
func (c *Cluster) explainLink(m *state.Member) *pb.LinkProblem {
	err := c.cfg.Port.ExplainLink(m.ID)
	if err == nil {
		return nil
	}
	address, _ := c.cfg.Port.Address(m.ID)
	describe := func(kind pb.LinkProblemKind, format string, args ...any) *pb.LinkProblem {
		return &pb.LinkProblem{Kind: kind, Text: fmt.Sprintf(format, args...)}
	}
	switch other, isWrongNode := peer.FindWrongNode(err); {
	case c.cfg.Port.IsRefusing(m.ID):
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_NOT_LISTENING, "no program listens at %s", address)
	case isWrongNode && other.Name == m.Name:
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_NEW_DISK, "its broker is running with a new data directory")
	case isWrongNode:
		return describe(pb.LinkProblemKind_LINK_PROBLEM_KIND_REFUSED, "another node, %s, answers at %s", other.Name, address)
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

// reportFailures logs an error for each member that has had no link for DownAfter without a planned stop, once for each kind of
// problem. reported has the kinds that are logged already.
func (c *Cluster) reportFailures(members []*state.Member, reported map[message.NodeID]pb.LinkProblemKind) {
	for _, m := range members {
		problem, since := c.explainLink(m), c.linkTo(m.ID).since
		if problem == nil {
			delete(reported, m.ID)
			continue
		}
		kind := problem.GetKind()
		// A member that was down at this node's start may have been stopped as planned.
		isUnplanned := !since.IsZero() && !c.isStopping(m.ID)
		isMisconfigured := kind == pb.LinkProblemKind_LINK_PROBLEM_KIND_COOKIE || kind == pb.LinkProblemKind_LINK_PROBLEM_KIND_CERTIFICATE ||
			kind == pb.LinkProblemKind_LINK_PROBLEM_KIND_NEW_DISK
		isLasting := time.Since(cmp.Or(since, c.node.Started)) >= c.cfg.DownAfter
		if (isUnplanned || isMisconfigured) && isLasting && reported[m.ID] != kind && !c.isStopping(c.cfg.Self) {
			reported[m.ID] = kind
			c.log.Error("a node has failed or cannot be reached; run: mqadmin doctor", "node", m.Name, "cause", problem.GetText())
		}
	}
}
