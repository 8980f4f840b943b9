package cluster

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// Apply implements meta.Observer for changes of sessions and members. Slow work goes to tasks,
// which run in order.
func (c *Cluster) Apply(index uint64, events []state.Event) {
	for _, e := range events {
		switch e := e.(type) {
		case state.SessionChanged:
			c.replaced.record(index, e)
			c.gaps.OnSessionChanged(index, e)
			c.onSessionChanged(e)
		case state.WillTakenOver:
			c.Wills.OnTakenOver(e)
		case state.MemberChanged:
			c.Failover.OnMemberChanged(e)
			c.node.AddTask(func() { c.onMemberChanged(e) })
		case state.ViewConfirmed:
			c.node.AddTask(c.syncWithView)
		}
	}
}

// Reset implements meta.Observer for a replaced view.
func (c *Cluster) Reset(_ uint64, v *state.View) {
	c.Failover.OnReset(v)
	c.node.AddTask(c.gaps.OpenAll)
	c.node.AddTask(c.syncWithView)
}

// Quorum implements meta.Observer. It only logs the change and pauses publishes if needed; each
// operation checks the quorum itself.
func (c *Cluster) Quorum(ok bool) {
	c.Failover.OnQuorum(ok)
	c.Wills.OnQuorumChanged(ok)
	if ok {
		c.node.AddTask(c.reportLeadership)
		if isCatchingUp := c.publishes.onQuorumChanged(true); isCatchingUp {
			c.Failover.ExpectWorkers() // a forced recovery ends the clean sessions of other nodes
		}
		c.log.Info("the cluster has a leader with a majority")
	} else {
		c.publishes.onQuorumChanged(false)
		c.log.Warn("this node cannot reach a leader that a majority of the nodes supports; " +
			"the node allows only the operations that the allow_..._during_netsplit settings permit")
	}
}

// onSessionChanged closes connections, and opens, moves or deletes queues after a session has
// changed.
func (c *Cluster) onSessionChanged(e state.SessionChanged) {
	isDurableHere := func(s *state.Session) bool { return s != nil && s.Owner == c.cfg.Self && s.Durable }
	switch {
	case e.New == nil:
		c.node.AddTask(func() { c.deleteSession(e.Old) })
	case isDurableHere(e.New) && !isDurableHere(e.Old):
		c.receiver.Expect(e.New.ID) // a registration can be committed after its client has given up
	case e.Old == nil:
	case e.New.Owner == c.cfg.Self && e.Old.Owner == c.cfg.Self && len(e.New.Sources) > len(e.Old.Sources):
		// A node with messages of the session is reachable again or has joined.
		c.node.AddTask(func() { c.receiver.Restart(e.New) })
	case e.Old.Owner == c.cfg.Self && e.New.Owner != c.cfg.Self:
		isSuperseded := func(epoch message.Epoch) bool {
			now, ok := c.cfg.Meta.Session(e.New.ID)
			return !ok || now.Owner != c.cfg.Self || !now.HasEpoch(epoch)
		}
		c.cfg.Sessions.Disconnect(e.New.ID, session.DisconnectOptions{Reason: takenOver, Only: isSuperseded})
		c.node.AddTask(func() { c.deleteMovedQueue(e.New) })
	case e.New.Owner != c.cfg.Self && e.Old.HasSource(c.cfg.Self) && e.New.CleanStartStamp > e.Old.CleanStartStamp:
		c.node.AddTask(func() { c.deleteMovedQueue(e.New) })
	}
}

// awaitFetchedJobs precedes the deletion of a queue, whose jobs would return to their groups. It waits until this node has the changes
// that other members have made without a majority. They may show that another node has fetched those jobs, which would then be done
// twice.
func (c *Cluster) awaitFetchedJobs(id message.SessionID) {
	q, _ := c.cfg.Queues.Info(id)
	if q.Durable && q.State != queue.Online && q.Pending+q.Inflight > 0 {
		_ = c.Failover.Await(c.ctx, phase.Phase.DeletesQueues) // it fails only when the node stops
	}
}

// deleteSession deletes the queue and the connection of a deleted session, unless its client has
// started a new session since.
func (c *Cluster) deleteSession(s *state.Session) {
	c.awaitFetchedJobs(s.ID)
	if now, ok := c.cfg.Meta.Session(s.ID); ok && now.Owner == c.cfg.Self {
		return // registered again meanwhile
	}
	c.receiver.Cancel(s.ID)
	deleted := func(e message.Epoch) bool { return e.Compare(s.Epoch, c.cfg.Meta.Cluster()) <= 0 }
	o := session.DisconnectOptions{Reason: administrative, Only: deleted}
	if !s.Durable && c.wasDeclaredDownSince(s.Incarnation) {
		o = unregisteredOptions(deleted)
	}
	c.cfg.Sessions.Disconnect(s.ID, o)
	c.cfg.Queues.DeleteIf(s.ID, deleted)
	if s.Durable {
		c.cfg.Txns.Do(func(tx *txn.Tx) { tx.Issuer().Forget(s.ID) })
	}
}

// wasDeclaredDownSince reports whether the cluster has declared this node down in an incarnation, or in a later one.
func (c *Cluster) wasDeclaredDownSince(incarnation uint32) bool {
	self, ok := c.cfg.Meta.Member(c.cfg.Self)
	return ok && (!self.Up || self.Incarnation > incarnation)
}

// deleteMovedQueue stops fetching for a session that has left this node. It deletes the queue only if the client has
// begun a new session on the other node; otherwise handover.Sender does, once that node has fetched it. The session
// may have returned since; then the queue belongs to the new registration and stays.
func (c *Cluster) deleteMovedQueue(s *state.Session) {
	c.receiver.Cancel(s.ID)
	c.cfg.Queues.DeleteMoved(s.ID, func() bool {
		now, ok := c.cfg.Meta.Session(s.ID)
		return ok && now.Owner != c.cfg.Self && !now.HasSource(c.cfg.Self)
	})
}

// OnLink is called when a link goes up or down; see peer.Config.OnLink.
func (c *Cluster) OnLink(node message.NodeID, up bool) {
	c.Membership.Links.Record(node, up)
	c.Failover.OnLink(node, up)
	c.cfg.Meta.OnLinkChange(node, up)
	if _, hasReplica := c.cfg.Meta.Replica(node); up || hasReplica {
		c.receiver.Retry()
	}
	c.gaps.OnLink(node)
	c.cfg.Outboxes.OnLink(node)
	c.cfg.Groups.OnLink()
	if r, _ := c.cfg.Meta.Replica(c.cfg.Self); up && r.Holder == node {
		c.Failover.OnHolderLinked()
	}
	c.Membership.Links.Report(node, up)
}

// OnUnheard is peer.Config.OnUnheard. The outboxes of that node cannot reach this one, although the opposite link may work.
func (c *Cluster) OnUnheard(node message.NodeID) { c.gaps.OnLink(node) }

// CompareClocks compares the steady clock with those of the other members. It may be called before Run has begun.
func (c *Cluster) CompareClocks(ctx context.Context) {
	c.Membership.Links.Refresh()
	c.cfg.Port.CompareClocks(ctx)
}

func (c *Cluster) onMemberChanged(e state.MemberChanged) {
	c.Membership.Links.Refresh()
	leads := c.cfg.Meta.Status().Leads // adds the events, so that there is one of each
	switch {
	case e.New == nil:
		if leads {
			c.cfg.Events.Add(event.Event{Type: event.MemberLeft, Member: e.Old.Name})
		}
		if e.Old.ID != c.cfg.Self {
			c.receiver.RemoveMember(e.Old.Name)
		}
	case e.Old == nil && e.New.ID != c.cfg.Self:
		if leads {
			c.cfg.Events.Add(event.Event{Type: event.MemberJoined, Member: e.New.Name, Address: e.New.Address})
		}
		c.receiver.FetchFrom(e.New.ID) // a former member may still hold messages
	case e.Old != nil && e.New.ID == c.cfg.Self && e.New.Up && e.Old.Incarnation != e.New.Incarnation:
		c.cfg.Router.AnnounceAgain()
		c.syncConnections()
	case e.Old != nil && !e.Old.Up && e.New.Up:
		c.receiver.Retry() // it may have been cut off from the leader only, with the link to this node up
	}
}

// reportLeadership adds the event of a new leader on that node only, so that there is one.
func (c *Cluster) reportLeadership() {
	if c.cfg.Meta.Status().Leads {
		c.cfg.Events.Add(event.Event{Type: event.LeaderChanged, Member: c.cfg.Name})
	}
}
