package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Events keep the queues and connections of this node in line with the metadata. After a start, a netsplit or a join, the node
// has missed events, so it compares everything instead.

// syncWithView updates members, connections and queues after the view was replaced or confirmed.
func (c *Cluster) syncWithView() {
	c.Membership.Links.Refresh()
	c.syncConnections()
	c.reconcile()
}

// OnMerged implements membership.Registry.
func (c *Cluster) OnMerged(registered map[message.SessionID]message.Epoch) {
	for id, epoch := range registered {
		c.cfg.Sessions.SetEpoch(id, epoch)
	}
	c.syncConnections() // closes those whose sessions the cluster already had
	c.cfg.Router.RejoinGroups(registered)
	c.reconcile()
}

// HasUnreadSessions reports whether the last reconcile could not read or register all sessions on the disk.
func (c *Cluster) HasUnreadSessions() bool { return c.hasUnreadSessions.Load() || c.awaitsStore.Load() }

// syncConnections compares the connections of this node with the registry, after the view was
// replaced or this node was declared down. A session that was registered without quorum gets its
// new epoch. A connection whose session has another owner or no registration is closed, so that
// the client registers again.
func (c *Cluster) syncConnections() {
	if c.cfg.Sessions.Connections() == 0 || c.cfg.Meta.Status().Merging { // the merge registers the sessions, and calls OnMerged
		return
	}
	var closing errgroup.Group
	closing.SetLimit(maxClosing)
	defer closing.Wait() //nolint:errcheck // no function of the group fails
	for _, i := range c.onlineSessions() {
		s, ok := c.cfg.Meta.Session(i.ID)
		switch {
		case ok && (s.Owner != c.cfg.Self || !s.HasEpoch(i.Epoch)):
			c.cfg.Sessions.Disconnect(i.ID, session.DisconnectOptions{Reason: takenOver})
		case !ok, !s.IsConnected():
			closing.Go(func() error {
				c.cfg.Sessions.Disconnect(i.ID, unregisteredOptions(func(e message.Epoch) bool { return e == i.Epoch }))
				return nil
			})
		case s.Epoch != i.Epoch:
			c.cfg.Sessions.SetEpoch(i.ID, s.Epoch)
		}
	}
}

// maxClosing is the number of connections whose end syncConnections awaits at the same time.
const maxClosing = 256

// unregisteredOptions closes connections whose registration the cluster has ended because it could not reach this node.
func unregisteredOptions(only func(message.Epoch) bool) session.DisconnectOptions {
	return session.DisconnectOptions{Reason: packet.ImplementationSpecificError, Text: "this node was cut off from its cluster; please reconnect", Only: only}
}

// onlineSessions returns the sessions with a connection to this node.
func (c *Cluster) onlineSessions() (list []session.Info) {
	for i := range c.cfg.Sessions.Each {
		if i.State == queue.Online {
			list = append(list, i)
		}
	}
	return list
}

// reconcile compares the queues of this node with the registry, after a start and after the view
// was replaced.
func (c *Cluster) reconcile() {
	// Runs must not overlap: one run registers sessions again, and another would take them for
	// sessions of this cluster that have ended.
	if err := c.reconciling.Acquire(c.ctx, 1); err != nil {
		return
	}
	defer c.reconciling.Release(1)
	if !c.cfg.Meta.Status().IsCurrent() || c.awaitsStore.Load() {
		return // Reset, the end of the merge or announceStart calls again
	}
	c.cfg.Queues.OutdateSubscriptions()
	var gone []message.SessionID
	c.cfg.Queues.Each(func(q queue.Info) bool {
		s, ok := c.cfg.Meta.Session(q.ID)
		belongsHere := ok && (s.Owner == c.cfg.Self || s.HasSource(c.cfg.Self))
		if q.Durable && !belongsHere {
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
	if wasPlanned := c.willReconcile.Swap(true); wasPlanned {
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
	wasRegistered := rec.Epoch.Cluster == c.cfg.Meta.Cluster() && !c.cfg.Meta.HasLostRegistration(id, rec.Epoch)
	isCleanElsewhere := elsewhere && !now.Durable
	if wasRegistered || isCleanElsewhere {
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
		"client", id.String(), "messages", countMessages(c.cfg.Queues, id))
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
