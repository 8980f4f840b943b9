package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file decides which node may lend the jobs of a partition while nodes stop, fail and return.

// HasCurrentView implements router.Cluster.
func (c *Cluster) HasCurrentView() bool {
	select {
	case <-c.reconciled:
	default:
		return false
	}
	st := c.cfg.Meta.Status()
	return st.Quorum && !st.Provisional && !st.Merging && !st.Joining && st.Overlay == 0 && !c.cfg.Meta.HasGivenUpView() && !c.IsCatchingUp()
}

// KnowsAllMembers implements router.Cluster. Clean members that have lost their sessions with a node get ReassignAfter to return.
// A restore may load the jobs of a group before its members.
func (c *Cluster) KnowsAllMembers() bool {
	at := c.membersLostAt.Load()
	return c.cfg.Meta.UnfinishedRestore() == 0 && (at == 0 || monotonic.Now().Sub(at) >= c.cfg.ReassignAfter()) && c.HasCurrentView()
}

func (c *Cluster) keepJobs() { c.membersLostAt.Store(monotonic.Now()) }

// CanLendTo implements router.Cluster.
func (c *Cluster) CanDispatchTo(node message.NodeID) bool {
	return c.cfg.Port.IsUp(node) && !c.isStopping(node)
}

// HasLatestState implements queue.Failover.
func (c *Cluster) HasLatestState(id message.SessionID, exceptSources bool) bool {
	if c.HasMoved(id) || c.IsCatchingUp() || c.isBetweenClusters() {
		return false
	}
	return exceptSources || !c.holdsOldMessages() && !c.awaitsSource(id)
}

// isBetweenClusters reports whether this node was given up or is joining. Its metadata then does not show which of its queues other nodes
// have fetched from the replica. A job that left such a queue would get a new ticket, and be delivered a second time.
func (c *Cluster) isBetweenClusters() bool {
	return c.cfg.Meta.HasGivenUpView() || c.Membership.Status.State() == membership.Joining
}

func (c *Cluster) awaitsSource(id message.SessionID) bool {
	s, ok := c.cfg.Meta.Session(id)
	return ok && slices.ContainsFunc(s.Sources, func(src state.Source) bool {
		_, isMember := c.cfg.Meta.Member(src.Node)
		_, hasReplica := handover.FindReplica(c.cfg.Meta, src.Node)
		return (isMember || hasReplica) && !src.Copied && src.Node != c.cfg.Self
	})
}

// protectJobs handles a member whose clean sessions end because it is down, was removed or has restarted.
func (c *Cluster) protectJobs(e state.MemberChanged) {
	if e.Old == nil || e.Old.Joining || !e.Old.Up {
		return
	}
	if e.New == nil {
		c.keepJobs()
		return
	}
	isSelf := e.New.ID == c.cfg.Self
	if !e.New.Up || !isSelf && e.New.Incarnation != e.Old.Incarnation {
		c.keepJobs()
	}
	if isSelf && !e.New.Up {
		c.node.AddTask(c.HoldJobs)
	}
}

// AnnounceClosing tells the members that this node is about to close its connections.
func (c *Cluster) AnnounceClosing(ctx context.Context) {
	c.keepJobs()
	c.callLinked(ctx, func(ctx context.Context, node message.NodeID) {
		_, _ = c.transferClientOf(node).AnnounceClosing(ctx, &clusterpb.AnnounceClosingRequest{}) // otherwise it counts the jobs as lost
	})
}

// callLinked calls all reachable members at the same time.
func (c *Cluster) callLinked(ctx context.Context, call func(context.Context, message.NodeID)) {
	var calls sync.WaitGroup
	for _, node := range c.cfg.Port.Linked() {
		calls.Go(func() {
			ctx, cancel := c.cfg.Port.WhileUp(ctx, node)
			defer cancel()
			call(ctx, node)
		})
	}
	calls.Wait()
}

// takeOverJobs has the holder of a replica stand in for a member that is down. A member that may go on alone may only be cut off and
// still lend its jobs, so it gets ReassignAfter. A survivor has waited for that already.
func (c *Cluster) takeOverJobs(m *state.Member, o *outage) {
	r, _ := c.cfg.Meta.Replica(m.ID)
	if r.Holder != c.cfg.Self || c.cfg.Port.IsUp(m.ID) || c.IsCatchingUp() {
		return
	}
	// A node whose replica was used has to reopen itself, which a short cut is not worth unless workers wait.
	isDue := c.hasEnded(m.ID) || time.Since(o.since) >= c.cfg.ReassignAfter() || !r.MayGoAlone && c.hasGroupMembers()
	if c.isSurvivor() && c.cfg.RegistersAlone() || c.cfg.Meta.Status().Quorum && isDue {
		c.cfg.StandIns.TakeOver(m.ID)
	}
}

func (c *Cluster) hasGroupMembers() bool {
	for range c.cfg.Meta.View().SharedMembers {
		return true
	}
	return false
}

// HoldJobs stops lending the stored jobs until the holder of this node's replica has reported which of them it has lent.
func (c *Cluster) HoldJobs() {
	r, _ := c.cfg.Meta.Replica(c.cfg.Self)
	if _, _, isHeld := c.cfg.Groups.ListSegments(); isHeld && !c.cfg.Port.IsUp(r.Holder) { // the newer jobs have not reached the holder
		return
	}
	c.cfg.Groups.Hold()
	latch.Signal(c.jobsHeld)
}

// releaseJobs ends each HoldJobs, and the one with which the node starts.
func (c *Cluster) releaseJobs() {
	var holder message.NodeID // when the jobs were held
	for c.AwaitCaughtUp(c.ctx) == nil && c.ctx.Err() == nil {
		var again <-chan time.Time
		r, _ := c.cfg.Meta.Replica(c.cfg.Self)
		if holder = cmp.Or(holder, r.Holder); c.collectTaken(holder) {
			holder = 0
		} else {
			c.cfg.Groups.BypassHeld()
			again = time.After(idleCatchUpPoll)
		}
		select {
		case <-again:
		case <-c.jobsHeld:
		case <-c.ctx.Done():
		}
	}
}

// isBeingEmptied reports whether a node was removed, and no member has inherited the records in its replica yet.
func (c *Cluster) isBeingEmptied(node message.NodeID) bool {
	_, isMember := c.cfg.Meta.Member(node)
	return !isMember && c.hasReplica(node)
}

// collectTaken asks all reachable members, because the holder may have changed. It reports whether the jobs were released.
func (c *Cluster) collectTaken(holder message.NodeID) bool {
	lanes, edition, isHeld := c.cfg.Groups.ListSegments()
	if !isHeld {
		return true
	}
	if c.Membership.Status.State() == membership.Joining || c.Membership.Links.IsJoining(c.cfg.Self) { // it has no links to some members yet
		return false
	}
	for _, r := range c.cfg.Meta.Replicas() { // this node may have been removed under another id
		if (r.Node == holder || r.Store == c.cfg.StoreID) && c.isBeingEmptied(r.Node) {
			return false
		}
	}
	r, _ := c.cfg.Meta.Replica(c.cfg.Self)
	_, hasHolder := c.cfg.Meta.Member(r.Holder)
	inherited, err := c.cfg.Groups.ReportTaken(c.ctx, c.cfg.Self, lanes)
	if err != nil {
		return false
	}
	c.cfg.Groups.DeleteTaken(inherited)
	var hasFailed, hasHeardHolder atomic.Bool
	c.callLinked(c.ctx, func(ctx context.Context, node message.NodeID) {
		resp, err := c.transferClientOf(node).ReportTaken(ctx, &clusterpb.ReportTakenRequest{Lanes: lanes.AppendBinary(nil)})
		taken, malformed := group.DecodeSegments(resp.GetLanes())
		if err != nil || malformed != nil {
			hasFailed.Store(true)
			return
		}
		c.cfg.Groups.DeleteTaken(taken)
		hasHeardHolder.CompareAndSwap(false, node == r.Holder)
	})

	if hasFailed.Load() || hasHolder && !hasHeardHolder.Load() && (!r.MayGoAlone || c.holdsOldMessages()) || c.cfg.Meta.HasGivenUpView() {
		return false
	}
	for s := range c.cfg.Meta.View().ClientSessions {
		if c.cfg.Remnants != nil && c.cfg.Remnants.DropRecorded(c.ctx, s) != nil {
			return false
		}
	}
	c.cfg.Groups.Release(edition)
	return true
}

// IsEmptyingReplica implements outbox.Failover.
func (c *Cluster) IsEmptyingReplica(node message.NodeID) bool {
	r, _ := c.cfg.Meta.Replica(node)
	return r.Holder == c.cfg.Self && c.isBeingEmptied(node)
}

// ListNodes implements group.Failover.
func (c *Cluster) ListNodes() (nodes []message.NodeID) {
	for _, m := range c.cfg.Meta.Members() {
		nodes = append(nodes, m.ID)
	}
	for _, r := range c.cfg.Meta.Replicas() {
		if c.IsEmptyingReplica(r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// findHeir returns a member that can take this node's jobs, or 0. It prefers a member whose replica this node holds.
// If that member fails, this node can look up in the replica which jobs have arrived.
func (c *Cluster) findHeir() (heir message.NodeID) {
	for _, node := range c.cfg.Port.Linked() {
		r, _ := c.cfg.Meta.Replica(node)
		if c.CanDispatchTo(node) && (heir == 0 || r.Holder == c.cfg.Self) {
			heir = node
		}
	}
	return heir
}

// finishJobs precedes a planned stop. If no holder will lend the jobs of this node, they go to another member.
func (c *Cluster) finishJobs(ctx context.Context) {
	r, _ := c.cfg.Meta.Replica(c.cfg.Self)
	hasTakeover := len(c.cfg.Meta.Members()) > 2 || c.cfg.RegistersAlone() && !c.cfg.Meta.HasLegacyLevel()
	if heir := c.findHeir(); heir != 0 && !(hasTakeover && c.hasReplica(c.cfg.Self) && !c.isStopping(r.Holder)) {
		if err := c.cfg.Groups.PassOn(ctx, heir, true); err != nil {
			c.log.Warn("some messages of shared subscriptions stay on this node until it starts again", "reason", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the other side may be stopping too; what is left stays on disk
	defer cancel()
	_ = c.cfg.Outboxes.FlushAll(ctx)
	_ = c.cfg.Txns.Flush(ctx) // settlements follow their batches
}

// heirPoll is the time between two attempts of passOnEverything.
const heirPoll = 50 * time.Millisecond

// passOnEverything waits until other members have the jobs and the outboxes of this node, which is about to leave with its disk.
func (c *Cluster) passOnEverything(ctx context.Context) error {
	var node message.NodeID
	if cadence.Await(ctx, heirPoll, func() bool {
		heir := c.findHeir()
		isPassedOn := heir != 0 && c.cfg.Groups.PassOn(ctx, heir, false) == nil
		node = c.cfg.Outboxes.FindWaiting()
		return isPassedOn && node == 0
	}) {
		return nil
	}
	if node == 0 {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE,
			"node "+c.cfg.Name+" still has messages for shared subscriptions that no other node has taken; repeat the command")
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf(
		"node %s still has undelivered messages for %s; start the destination node or remove it from the cluster, and repeat the command",
		c.cfg.Name, c.node.NameOf(node)))
}
