package session

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// With allow_multiple_sessions, several connections can use one session.

// modifyDeliverMode applies the modifiers allow_multiple_sessions and queue_deliver_mode.
func modifyDeliverMode(mode queue.DeliverMode, m *hook.RegisterModifiers) queue.DeliverMode {
	isShared := mode != queue.Exclusive
	setIfPresent(&isShared, m.AllowMultipleSessions)
	switch {
	case !isShared:
		return queue.Exclusive
	case m.QueueDeliverMode == nil && mode == queue.Balance, m.QueueDeliverMode != nil && *m.QueueDeliverMode == "balance":
		return queue.Balance
	}
	return queue.Fanout
}

// joinSession waits until the closed connections of the session have detached from it: if the last one ended the
// session, the Registrar must have that first. If c may share the session with the open ones, it becomes one of them,
// and other is the newest. ok is false if c is closed before.
func (c *conn) joinSession() (other *conn, ok bool) {
	for {
		closed, other := c.m.addSharing(c)
		if closed == nil {
			return other, true
		}
		select {
		case <-closed.finished.Done():
		case <-c.ctx.Done():
			return nil, false
		}
	}
}

// addSharing adds c to the connections of its session if it may share the session and there are others, of which
// it returns the newest. If one of them is closed, it returns only that one.
func (m *Manager) addSharing(c *conn) (closed, other *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.slots[c.client.ID]
	if i := slices.IndexFunc(s.conns, func(o *conn) bool { return o.closed.Load() }); i >= 0 {
		return s.conns[i], nil
	}
	if c.mode == queue.Exclusive || len(s.conns) == 0 || s.conns[0].mode != c.mode { // a plugin may choose the mode for each connection
		return nil, nil
	}
	other = s.conns[0]
	c.epoch.Store(other.epoch.Load())
	c.stamp = other.stamp
	s.conns = slices.Insert(s.conns, 0, c)
	return nil, other
}

// canShareWith reports whether the client may share the session with a connection of another user. It must be
// allowed all subscriptions, because it receives the same messages.
func (c *conn) canShareWith(other *conn, checkSubscriptions bool) bool {
	isSame := other.user() == c.user()
	return isSame && !checkSubscriptions || !slices.ContainsFunc(c.m.cfg.Router.Subscriptions(c.client.ID), func(s message.Subscription) bool {
		d := authorizeSubscription(c.ctx, c.listener.Chain, c.client, s)
		return !d.isGranted || !isSame && d.subscription.Filter != s.Filter
	})
}

// shareSession opens another queue of the session that c shares with other.
func (c *conn) shareSession(other *conn, o queue.Options) (Registration, error) {
	if err := c.m.cfg.Registrar.CheckQuorum(c.settings.AllowRegister); err != nil {
		return Registration{}, err
	}
	q, err := other.queue.Join(c.expiry, o)
	isRestricted := other.isNarrowed() || other.user() != c.user()
	return Registration{Present: true, Epoch: *other.epoch.Load(), Queue: q, SubscriptionsRemoved: isRestricted}, err
}
