package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Apply implements meta.Observer for changes of sessions and members. Slow work goes to tasks,
// which run in order.
func (c *Cluster) Apply(index uint64, events []state.Event) {
	for _, e := range events {
		switch e := e.(type) {
		case state.SessionChanged:
			c.recordReplaced(index, e)
			c.onSessionChanged(e)
		case state.WillTakenOver:
			c.Wills.OnTakenOver(e)
		case state.MemberChanged:
			c.protectJobs(e)
			c.node.AddTask(func() { c.onMemberChanged(e) })
		case state.ViewConfirmed:
			c.node.AddTask(c.syncWithView)
		}
	}
}

// Reset implements meta.Observer for a replaced view.
func (c *Cluster) Reset(_ uint64, v *state.View) {
	if _, g := v.Cluster(); c.generation.Swap(g.Number) < g.Number { // a forced recovery ends the clean sessions of other nodes
		c.keepJobs()
	}
	c.node.AddTask(c.syncWithView)
}

// syncWithView updates members, connections and queues after the view was replaced or confirmed.
func (c *Cluster) syncWithView() {
	c.refreshMembers()
	c.syncConnections()
	c.reconcile()
}

// Quorum implements meta.Observer. It only logs the change and holds publishes if needed; each
// operation checks the quorum itself.
func (c *Cluster) Quorum(ok bool) {
	c.onQuorumChanged(ok)
	c.Wills.OnQuorumChanged(ok)
	if ok {
		c.quorumSince.CompareAndSwap(0, monotonic.Now())
		c.isSealUnchecked.Store(false)
		if c.lease.behind.Load() { // hold before the router accepts messages again
			c.cfg.Sessions.HoldPublishes(true, false)
			c.keepJobs() // a forced recovery ends the clean sessions of other nodes
		}
		c.log.Info("the cluster has a leader with a majority")
	} else {
		c.node.AddTask(c.cfg.Outboxes.DoubtEntries)
		c.quorumSince.Store(0)
		c.lease.behind.Store(true)
		c.log.Warn("this node cannot reach a leader that a majority of the nodes supports; " +
			"the node allows only the operations that the allow_..._during_netsplit settings permit")
	}
}

// onSessionChanged closes connections, and opens, moves or deletes queues after a session has
// changed.
func (c *Cluster) onSessionChanged(e state.SessionChanged) {
	switch {
	case e.New == nil:
		c.node.AddTask(func() { c.deleteSession(e.Old) })
	case e.New.Owner == c.cfg.Self && e.New.Durable && (e.Old == nil || e.Old.Owner != c.cfg.Self || !e.Old.Durable):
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
	if self, ok := c.cfg.Meta.Member(c.cfg.Self); ok && !s.Durable && (!self.Up || self.Incarnation > s.Incarnation) {
		o = unregisteredOptions(deleted) // the cluster has declared this node down
	}
	c.cfg.Sessions.Disconnect(s.ID, o)
	if c.cfg.Queues.DeleteIf(s.ID, deleted); s.Durable {
		c.cfg.Txns.Do(func(tx *txn.Tx) { tx.Issuer().Forget(s.ID) })
	}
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

// reconcile compares the queues of this node with the registry, after a start and after the view
// was replaced.
func (c *Cluster) reconcile() {
	// Runs must not overlap: one run registers sessions again, and another would take them for
	// sessions of this cluster that have ended.
	if c.reconciling.Acquire(c.ctx, 1) != nil {
		return
	}
	defer c.reconciling.Release(1)
	if st := c.cfg.Meta.Status(); !st.Quorum || st.Provisional || st.Merging {
		return // Reset or the end of the merge calls again, with the complete registry
	}
	c.cfg.Queues.OutdateSubscriptions()
	var gone []message.SessionID
	c.cfg.Queues.Each(func(q queue.Info) bool {
		s, ok := c.cfg.Meta.Session(q.ID)
		if q.Durable && (!ok || s.Owner != c.cfg.Self && !s.HasSource(c.cfg.Self)) {
			gone = append(gone, q.ID)
		}
		return true
	})
	var failed error
	for _, id := range gone {
		failed = cmp.Or(c.resolveStored(id), failed)
	}
	c.receiver.FetchAll()
	c.hasUnreadSessions.Store(failed != nil)
	if failed != nil && c.ctx.Err() == nil {
		c.log.Error("could not compare the sessions on this node's disk with the cluster metadata; keeping the sessions and retrying", "error", failed)
		c.reconcileLater()
	}
}

// reconcileRetry is the pause before reconcile runs again after an error.
const reconcileRetry = time.Second

// reconcileLater runs reconcile after a pause, unless that is planned already.
func (c *Cluster) reconcileLater() {
	if c.willReconcile.Swap(true) {
		return
	}
	c.node.Go(func() {
		if cadence.Sleep(c.ctx, reconcileRetry) {
			c.willReconcile.Store(false)
			c.reconcile()
		}
	})
}

// resolveStored handles a durable session on this node's disk that the registry does not assign to
// this node. If it was registered in this cluster, it has ended or moved since and is deleted.
// Otherwise the metadata directory was wiped, the node has joined another cluster, or a forced recovery has dropped the
// registration; then the session is registered again, so that no queued message is lost.
func (c *Cluster) resolveStored(id message.SessionID) error {
	c.awaitFetchedJobs(id)
	rec, err := c.cfg.Records.Session(id)
	if err != nil {
		return fmt.Errorf("reading the session %s: %w", id, err)
	}
	if rec == nil {
		c.cfg.Queues.Delete(id)
		return nil
	}
	// The record must be read before the registry: a client that connects now changes them in the
	// opposite order.
	now, elsewhere := c.cfg.Meta.Session(id)
	if elsewhere && (now.Owner == c.cfg.Self || now.HasSource(c.cfg.Self)) {
		return nil
	}
	if rec.Epoch.Cluster == c.cfg.Meta.Cluster() && !c.cfg.Meta.HasLostRegistration(id, rec.Epoch) || elsewhere && !now.Durable {
		c.log.Info("deleting the local copy of a session that ended or moved while this node was down", "client", id.String())
		c.cfg.Queues.Delete(id)
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	if elsewhere {
		if err := c.cfg.Meta.ImportStored(ctx, rec); err != nil {
			return fmt.Errorf("could not offer the queued messages of session %s to the node that now owns the session: %w", id, err)
		}
		return nil
	}
	epoch, err := c.registerOffline(ctx, rec, meta.Options{WithoutQuorum: true})
	if !epoch.IsZero() {
		c.cfg.Sessions.SetEpoch(id, epoch)
	}
	if err != nil && !isSessionGone(err) {
		return fmt.Errorf("could not register the session %s again: %w", id, err)
	}
	c.log.Info("a session that is stored on this node's disk was registered with the cluster again",
		"client", id.String(), "messages", c.countMessages(id))
	return nil
}

// registerOffline registers a session on this node without a connection, and returns its epoch.
func (c *Cluster) registerOffline(ctx context.Context, rec *message.SessionRecord, o meta.Options) (message.Epoch, error) {
	reg, err := c.cfg.Meta.Register(ctx, meta.RegisterRequest{ID: rec.ID, Durable: true, Expiry: rec.Expiry}, o)
	if err == nil {
		_, _, err = c.cfg.Meta.Subscribe(ctx, rec.ID, reg.Epoch, rec.Subscriptions, o)
	}
	if err == nil && (rec.UpperHalf || rec.ResetPending) { // the client may still hold packet identifiers of another node
		_, err = c.cfg.Meta.SetHalf(ctx, rec.ID, reg.Epoch, rec.UpperHalf, rec.ResetPending)
	}
	if err != nil {
		return reg.Epoch, err
	}
	at := c.cfg.Clock.Now()
	if rec.OfflineSince != 0 {
		at = time.UnixMilli(rec.OfflineSince)
	}
	_, err = c.cfg.Meta.EndRegistration(ctx, meta.EndRegistrationRequest{ID: rec.ID, Epoch: reg.Epoch, Durable: true, Expiry: rec.Expiry, At: at})
	return reg.Epoch, err
}
