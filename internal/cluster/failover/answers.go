package failover

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/liveness"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This file answers the questions of queues, groups, the router and the handover. Each answer is the phase, narrowed by
// the record of one session or member in the metadata.

// AwaitSessionKnown waits until this node can tell where the messages of a session are.
func (f *Failover) AwaitSessionKnown(ctx context.Context, id message.SessionID) error {
	isOwn := func() bool {
		s, ok := f.cfg.Meta.Session(id)
		return !ok || s.Owner == f.cfg.Self && len(s.Sources) == 0
	}
	return f.Await(ctx, func(p phase.Phase) bool { return p.ServesClients() || p.ServesOwnSessions() && isOwn() })
}

// AcceptsOffers implements router.Cluster.
func (f *Failover) AcceptsOffers() bool { return f.tracker.acceptsOffers.Load() }

// HasCurrentView implements router.Cluster. It reports whether the metadata of this node is complete and confirmed by a majority, so that
// something which the metadata lacks can be treated as deleted.
func (f *Failover) HasCurrentView() bool {
	if !f.isReconciled() {
		return false
	}
	st := f.cfg.Meta.Status()
	return st.IsCurrent() && st.Overlay == 0 && !f.isBetweenClusters() && f.Phase().ServesClients()
}

// isReconciled reports whether the stored sessions have been compared with the metadata since the start.
func (f *Failover) isReconciled() bool {
	select {
	case <-f.cfg.Sessions.Reconciled():
		return true
	default:
		return false
	}
}

// KnowsAllRegistrations reports whether the metadata of this node has the clients that have connected to other members,
// except for members that a majority has declared down.
func (f *Failover) KnowsAllRegistrations() bool {
	members := f.cfg.Meta.Members()
	if len(members) == 1 {
		return true
	}
	j := f.tracker.current().journals
	isUnmerged := func(m *state.Member) bool { return f.mayBeRunning(m) && j.find(m.ID).journal != phase.Merged }
	return f.cfg.Meta.Status().IsConfirmed() && f.cfg.Meta.HasLease() && !slices.ContainsFunc(members, isUnmerged)
}

// MayMissRegistrations reports whether another member may be accepting clients without a majority.
func (f *Failover) MayMissRegistrations() bool {
	return slices.ContainsFunc(f.cfg.Meta.Members(), func(m *state.Member) bool {
		return m.ID != f.cfg.Self && !f.cfg.Port.StateOf(m.ID).IsPartner()
	})
}

// ExpectWorkers gives the workers that have just lost their clean sessions with a node the time reassign_after to return. Until
// then, a group without members has not ended.
func (f *Failover) ExpectWorkers() { f.workersLostAt.Store(monotonic.Now()) }

// KnowsAllMembers implements router.Cluster.
func (f *Failover) KnowsAllMembers() bool {
	at := f.workersLostAt.Load()
	expectsWorkers := at != 0 && monotonic.Now().Sub(at) < f.cfg.Settings.ReassignAfter()
	isCurrent := func() bool { return f.HasCurrentView() || f.IsOnlyRunningNode() }
	// A restore may load the jobs of a group before its members.
	return !expectsWorkers && f.cfg.Meta.UnfinishedRestore() == 0 && isCurrent()
}

// CanDispatchTo implements router.Cluster.
func (f *Failover) CanDispatchTo(node message.NodeID) bool {
	return f.cfg.Port.StateOf(node).TakesWork()
}

// ListNodes implements group.Failover.
func (f *Failover) ListNodes() (nodes []message.NodeID) {
	for _, m := range f.cfg.Meta.DataNodes() {
		nodes = append(nodes, m.ID)
	}
	for _, r := range f.cfg.Meta.Replicas() {
		if f.isEmptyingReplica(r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// HasLatestState implements queue.Failover. It reports whether the queue of a session on this node is the latest version, so that no
// other node can know more about its entries. With exceptSources, the queues that are still to be fetched from former owners do not
// count.
func (f *Failover) HasLatestState(id message.SessionID, exceptSources bool) bool {
	p := f.Phase()
	s, isRegistered := f.cfg.Meta.Session(id)
	switch {
	case !p.ServesClients() || f.AwaitsCluster():
		return false
	case f.cfg.WasWiped && !f.isReconciled(): // a member looks online while it is registered again
		return false
	case isRegistered && s.Owner != f.cfg.Self:
		return false
	case exceptSources:
		return true
	}
	awaitsSource := isRegistered && slices.ContainsFunc(s.Sources, f.isAwaited)
	return p.KnowsSources() && !awaitsSource
}

// isBetweenClusters reports whether this node was given up or is joining. Its metadata then does not show which of its queues other nodes
// have fetched from the replica. It must not return the jobs of any queue to their groups meanwhile. Such a job would get a new ticket,
// so nobody would recognize it as one that another node has delivered.
func (f *Failover) isBetweenClusters() bool { return !f.cfg.Meta.Stage().IsSettled() }

// AwaitsCluster is isBetweenClusters, and includes the time before the join of a node that has lost its metadata.
func (f *Failover) AwaitsCluster() bool { return f.isBetweenClusters() || f.expectsJoin.Load() }

// isAwaited reports whether the messages of a source can still arrive.
func (f *Failover) isAwaited(src state.Source) bool {
	if src.Copied || src.Node == f.cfg.Self {
		return false
	}
	_, hasReplica := handover.FindReplica(f.cfg.Meta, src.Node)
	return hasReplica || f.cfg.Meta.IsMember(src.Node)
}

// OnResumedAlone is called when a client has resumed its session here without a majority.
func (f *Failover) OnResumedAlone() { f.hasAcceptedAlone.Store(true) }

// HadSplitBrain implements queue.Failover. It reports whether another node has fetched the queue of a session from the replica, although
// this node may have changed the queue since. Both nodes may then have delivered the same entries.
func (f *Failover) HadSplitBrain(id message.SessionID) bool {
	s, ok := f.cfg.Meta.Session(id)
	if !ok {
		return true // this node was given up
	}
	q, isCopied := s.CopiedFrom(f.cfg.Self)
	return isCopied && (!q.Exact || f.hasAcceptedAlone.Load())
}

// WasFetched implements queue.Failover. It reports whether a new owner has fetched a job from the replica of this node, so that this node
// must not return the job to its group.
func (f *Failover) WasFetched(job ticket.ID) bool {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	return r.FetchedJobs.Has(job)
}

// AwaitSteady implements handover.Failover. A source that has announced its stop hands no queue over, so the caller waits until
// the link is down and it can ask the holder.
func (f *Failover) AwaitSteady(ctx context.Context, source message.NodeID) handover.Situation {
	f.awaitChange(ctx, func() bool { return f.cfg.Port.StateOf(source) != liveness.Stopping })
	_ = f.Await(ctx, phase.Phase.ServesClients) // the caller notices the end of ctx
	return handover.Situation{IsSourceUp: f.cfg.Port.IsUp(source), CatchUps: f.tracker.current().resumptions}
}

// MayHaveSources implements handover.Failover.
func (f *Failover) MayHaveSources() bool { return !f.Phase().KnowsSources() }

// IsProvisional implements handover.Failover.
func (f *Failover) IsProvisional() bool { return f.cfg.Meta.Status().Provisional }

// IsLastNode reports whether this node is the survivor of a pair, and has stopped waiting for the other node. It then deletes expired
// data on its own. The wait ends when this node sees the other one end, or otherwise after reassign_after. An operator cannot shorten it,
// because it delays no work.
func (f *Failover) IsLastNode() bool {
	partner, ok := f.findLostPartner()
	return ok && (f.hasSeenEnd(partner) || f.hasTimedOut(partner))
}

// IsOnlyRunningNode is a stricter IsLastNode. It also requires that the other node is known to have ended, so that it cannot be serving
// clients behind a network cut.
func (f *Failover) IsOnlyRunningNode() bool {
	partner, ok := f.findLostPartner()
	return ok && f.hasSeenEnd(partner)
}

// findLostPartner returns the other node if this one is the survivor of two, and has declared it down.
func (f *Failover) findLostPartner() (message.NodeID, bool) {
	if f.Phase() != phase.Alone || !f.IsSurvivor() {
		return 0, false
	}
	for _, m := range f.cfg.Meta.Members() {
		if m.ID != f.cfg.Self {
			return m.ID, !m.Up
		}
	}
	return 0, false
}

// hasSeenEnd reports whether a member has ended, and nothing more is expected from it. If it ended before this process began, it may have
// served clients alone until then. It therefore gets reassign_after to return with their sessions.
func (f *Failover) hasSeenEnd(node message.NodeID) bool {
	return f.cfg.Port.StateOf(node).HasEnded() && (f.contacts.hadLink(node) || f.hasTimedOut(node))
}
