package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// Links tells the cluster port which members to connect to, and keeps and reports the state of the links to them.
type Links struct {
	cfg     *Config
	node    *local.Node
	newDisk *NewDisk

	mu     sync.Mutex // guards the fields below
	states map[message.NodeID]LinkState
	// reconnecting has the links whose changes are not reported yet, because one of the two nodes is joining.
	reconnecting map[message.NodeID]bool
}

// LinkState is the state of the link to a member.
type LinkState struct {
	IsUp bool
	// Since is zero if the link has not been up since this node started.
	Since time.Time
}

// Refresh sets members and identity of the cluster port from the metadata.
func (l *Links) Refresh() {
	cluster, gen, members := l.node.Meta.Membership()
	out := make([]peer.Member, len(members))
	for i, m := range members {
		out[i] = peer.Member{ID: m.ID, Name: m.Name, Address: m.Address}
		l.cfg.Receiver.AddMember(m.Name)
	}
	if len(members) > 1 { // also if another node has joined this one
		l.newDisk.endConflict()
	}
	id := l.node.Port.Identity() // may have a later generation than the metadata, see applyStanding
	isOutdated := id.Cluster != cluster || id.Generation.Number < gen.Number
	if cluster != 0 && isOutdated && !l.node.Meta.Stage().IsCopying() {
		id.Cluster, id.Generation = cluster, gen
		l.node.Port.SetIdentity(id)
	}
	l.node.Port.SetMembers(out) // afterwards, because the members would refuse the outdated identity
}

// Record stores a change of a link.
func (l *Links) Record(node message.NodeID, isUp bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.states[node] = LinkState{IsUp: isUp, Since: time.Now()}
}

// Report tells operators about a change of a link that Record has stored.
func (l *Links) Report(node message.NodeID, isUp bool) {
	if !l.deferReport(node) {
		l.reportLink(l.node.NameOf(node), isUp)
	}
}

// reconnectTime is how long after a join the links of the new member may still be reconnecting.
const reconnectTime = time.Second

// deferReport reports whether a change of a link belongs to a join. A node takes a new incarnation while it joins, which
// closes its links. Operators would take that for an outage, so only the state after the join is reported.
func (l *Links) deferReport(node message.NodeID) bool {
	isJoining := l.IsJoining(node)
	l.mu.Lock()
	wasReconnecting := l.reconnecting[node]
	if isJoining {
		l.reconnecting[node] = true
	}
	l.mu.Unlock()
	if isJoining && !wasReconnecting {
		l.node.Go(func() { l.reportAfterJoin(node) })
	}
	return isJoining || wasReconnecting
}

// IsJoining reports whether this node or the other one is joining the cluster.
func (l *Links) IsJoining(node message.NodeID) bool {
	m, ok := l.node.Meta.Member(node)
	return ok && m.Joining || l.node.Meta.Stage().IsCopying()
}

// reportAfterJoin reports the state of a link when the join has ended or timed out.
func (l *Links) reportAfterJoin(node message.NodeID) {
	ctx, cancel := context.WithTimeout(l.node.Context(), l.cfg.JoinTimeout)
	defer cancel()
	l.node.Meta.Changes().Await(ctx, func() bool { return !l.IsJoining(node) })
	if !cadence.Pause(l.node.Context(), reconnectTime) {
		return
	}
	m, isMember := l.node.Meta.Member(node) // the join may have failed
	l.mu.Lock()
	defer l.mu.Unlock() // a later change is reported after this one
	delete(l.reconnecting, node)
	if isMember {
		l.reportLink(m.Name, l.states[node].IsUp)
	}
}

// reportLink writes the state of a link to the log and to the events.
func (l *Links) reportLink(name string, up bool) {
	if up {
		l.node.Log.Info("link is up", "node", name)
		l.cfg.Events.Add(event.Event{Type: event.MemberReached, Member: name})
		return
	}
	l.node.Log.Warn("link is down", "node", name)
	l.cfg.Events.Add(event.Event{Type: event.MemberLost, Member: name, Reason: "the link is down"})
}

// StateOf returns the state of the link to a member.
func (l *Links) StateOf(node message.NodeID) LinkState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.states[node]
}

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
