package failover

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const (
	// retryInterval is the time after which a failed step of a takeover is repeated, and workers that have come online are noticed.
	retryInterval  = time.Second
	declareTimeout = 5 * time.Second
)

// outage is the time during which this node has no link to one incarnation of a member.
type outage struct {
	*Failover
	node        message.NodeID
	incarnation uint32
	isTakenOver bool
	adoption    adoption
}

// followOutages acts whenever the link to a member is down, until ctx ends.
func (f *Failover) followOutages(ctx context.Context, node message.NodeID) {
	for ctx.Err() == nil && f.cfg.Port.Changes().Await(ctx, func() bool { return !f.cfg.Port.IsUp(node) }) {
		o := outage{Failover: f, node: node}
		if m, ok := f.cfg.Meta.Member(node); ok {
			o.incarnation = m.Incarnation
		}
		f.contacts.restartWait(node) // a new or restarted member gets the whole time to connect
		o.follow(ctx)
		f.contacts.settled.Delete(node)
	}
}

// follow returns when the member has a link or another incarnation, or ctx has ended.
func (o *outage) follow(ctx context.Context) {
	for {
		changed, linkChanged := o.tracker.changes.Next(), o.cfg.Port.Changes().Next()
		m, isMember := o.cfg.Meta.Member(o.node)
		if isMember && m.Incarnation != o.incarnation {
			return
		}
		if o.cfg.Port.IsUp(o.node) {
			return
		}
		deadline := o.findNextDeadline()
		if isMember {
			o.act(m)
		}
		select {
		case <-changed:
		case <-linkChanged:
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
			return
		}
	}
}

func (o *outage) findNextDeadline() time.Time {
	now, since := time.Now(), o.contacts.findWaitStart(o.node)
	next := now.Add(retryInterval)
	for _, limit := range []time.Duration{o.cfg.Grace, o.cfg.Settings.ReassignAfter()} {
		if at := since.Add(limit); at.After(now) && at.Before(next) {
			next = at
		}
	}
	return next
}

// act carries out the decisions of phase.Outage: the declaration, the takeover and the moves of sessions.
func (o *outage) act(m *state.Member) {
	r, _ := o.cfg.Meta.Replica(o.node)
	facts := o.describe(m, r)
	if facts.MustDeclare() {
		o.declareDown(m, facts.Role) // the change of the metadata wakes follow
		return
	}
	choice := facts.ChooseTakeover()
	if choice != phase.NoTakeover && r.Holder == o.cfg.Self && o.Phase().ServesClients() {
		wasTakenOver := o.isTakenOver
		o.isTakenOver = o.cfg.StandIns.TakeOver(o.node, choice == phase.TakeStale)
		if o.isTakenOver && !wasTakenOver && choice == phase.TakeStale { // the replica was refused until now
			o.cfg.Sessions.RetryFetches()
		}
		if !o.isTakenOver && choice == phase.TakeStale {
			o.contacts.recordFailedTakeover(o.node)
		}
	}
	if facts.IsDeclared && o.Phase().ServesClients() {
		o.settleJobs(r.Holder, choice)
	}
	o.moveSessions(m, facts.ChooseMove())
}

func (o *outage) describe(m *state.Member, r state.Replica) phase.Outage {
	return phase.Outage{
		Role:             o.findRole(),
		IsDeclared:       !m.Up,
		HasEnded:         o.cfg.Port.StateOf(o.node).HasEnded(),
		HasAnnouncedStop: o.cfg.Port.HasAnnouncedStop(o.node),
		HasGracePassed:   o.hasWaited(o.node, o.cfg.Grace),
		IsOverdue:        o.isOverdue(o.node),
		MayGoAlone:       r.MayGoAlone,
		HasWorkers:       !m.Up && o.hasWorkers(),
	}
}

// hasWaited reports whether a member has had no link for some time.
func (f *Failover) hasWaited(node message.NodeID, limit time.Duration) bool {
	// During a stall of this process, the member could not have connected.
	hasListened := time.Since(f.tracker.current().stalledAt) >= f.cfg.Grace
	return hasListened && !f.cfg.Port.IsUp(node) && time.Since(f.contacts.findWaitStart(node)) >= limit
}

// isOverdue is phase.Outage.IsOverdue.
func (f *Failover) isOverdue(node message.NodeID) bool {
	if f.contacts.findWaiver(node) != noWaiver {
		return f.isAbsentFor(node, 0)
	}
	return f.hasTimedOut(node)
}

// hasTimedOut is isOverdue without the waiver of an operator.
func (f *Failover) hasTimedOut(node message.NodeID) bool {
	return f.isAbsentFor(node, f.cfg.Settings.ReassignAfter())
}

// isAbsentFor is hasWaited, unless the partner of a survivor is about to return.
func (f *Failover) isAbsentFor(node message.NodeID, limit time.Duration) bool {
	isReturning := f.cfg.Port.StateOf(node).IsConnecting() && f.IsSurvivor()
	return !isReturning && f.hasWaited(node, limit)
}

// mayBeStarting reports whether a member may only be slower to start than this node, as after a power cut.
func (f *Failover) mayBeStarting(node message.NodeID) bool {
	_, hadLink := f.contacts.linked.Load(node)
	return !hadLink && !f.isOverdue(node)
}

func (f *Failover) findRole() phase.Role {
	st, isSurvivor := f.cfg.Meta.Status(), f.IsSurvivor()
	switch {
	case isSurvivor && f.cfg.Settings.RegistersAlone():
		return phase.Survivor
	case isSurvivor:
		return phase.Remainder
	case st.Leads && f.cfg.ReachesMajority(): // otherwise a member without a link has voted, so that link is about to connect
		return phase.Leader
	case st.Quorum:
		return phase.Follower
	}
	return phase.Bystander
}

// IsSurvivor reports whether this node is one of two members, and has given up the search for a leader.
func (f *Failover) IsSurvivor() bool {
	m := f.cfg.Meta
	isInNetsplit := len(m.Members()) == 2 && !m.HasWitness() && !m.Status().NetsplitSince.IsZero()
	return isInNetsplit && !m.HasLegacyLevel() && !m.Stage().IsGivenUp() && f.Phase() != phase.Aside
}

// declareDown changes the metadata. One of two members has no leader, so it changes only its own view.
func (o *outage) declareDown(m *state.Member, role phase.Role) {
	propose := o.cfg.Meta.NodeDownHere
	if role == phase.Leader {
		propose = o.cfg.Meta.NodeDown
	}
	ctx, cancel := context.WithTimeout(o.cfg.Context(), declareTimeout)
	defer cancel()
	_, err := propose(ctx, m.ID, m.Incarnation)
	switch {
	case err == nil:
		o.downs.Inc()
		o.cfg.Log.Warn("node is down; its clean sessions have ended and its durable sessions are offline",
			"node", m.Name, "since", o.contacts.findWaitStart(o.node))
	case o.cfg.Context().Err() == nil:
		o.cfg.Log.Warn("could not mark an unreachable node as down", "node", m.Name, "error", err)
	}
}
