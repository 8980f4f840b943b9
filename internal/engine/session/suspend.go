package session

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// A subscription is suspended while its client lacks the permission for it. It stays in the router, and the queue keeps its messages.

// Most plugins do not announce a change, so they are asked again. The pause grows with the age of the suspension.
const (
	minRecheckPause = time.Second
	maxRecheckPause = 30 * time.Second
)

// listSuspended returns the suspended filters, each with the time of its suspension.
func (c *conn) listSuspended() map[string]time.Time {
	r := c.restriction.Load()
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.suspended)
}

// endSuspension is for filters that were granted or removed. updatePermissions has to follow.
func (c *conn) endSuspension(filters ...string) {
	if r := c.restriction.Load(); r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, f := range filters {
			delete(r.suspended, f)
		}
	}
}

// suspendFilter begins a suspension. updatePermissions has to follow. The session is locked.
func (c *conn) suspendFilter(filter string) {
	r := c.restrict()
	r.mu.Lock()
	r.suspended[filter], r.isUnrecorded = time.Now(), true
	r.mu.Unlock()
	c.setTimer(recheckTimer, minRecheckPause, c.onRecheckTimer)
	c.reportDeniedFilters([]requestedFilter{{
		Subscription: message.Subscription{Filter: filter}, reason: packet.NotAuthorized,
		cause: "the subscription is no longer allowed; it is suspended, and its messages are kept",
	}})
}

// checkSubscriptions suspends those of subs that the plugins do not grant, and resumes the others. The error wraps
// hook.ErrUndecided if a plugin could not decide. The session is locked.
func (c *conn) checkSubscriptions(subs []message.Subscription) (undecided error) {
	suspended, hasChanged := c.listSuspended(), false
	var rejoined []message.Subscription
	for _, sub := range subs {
		d := c.keepIfWide(authorizeSubscription(c.ctx, c.listener.Chain, c.client, sub))
		if c.ctx.Err() != nil { // plugins refuse everything after the end of the connection
			return c.ctx.Err()
		}
		c.applyDecision(sub, d)
		undecided = cmp.Or(undecided, d.err)
		switch _, isSuspended := suspended[sub.Filter]; {
		case !d.isGranted && !isSuspended:
			c.suspendFilter(sub.Filter)
		case d.isGranted && isSuspended:
			c.endSuspension(sub.Filter)
			if topic.IsShared(sub.Filter) {
				rejoined = append(rejoined, sub)
			}
		default:
			continue
		}
		hasChanged = true
	}
	if hasChanged {
		c.updatePermissions()
	}
	c.announceMemberships(rejoined)
	return undecided
}

// announceMemberships makes all nodes offer the waiting messages of these shared groups again. They do that when a
// membership changes, so it changes the retain handling, which has no effect on a shared subscription.
func (c *conn) announceMemberships(subs []message.Subscription) {
	for i := range subs {
		subs[i].RetainHandling = (subs[i].RetainHandling + 1) % 3
	}
	if _, err := c.m.addSubscriptions(c.ctx, c.subject(true), subs); err != nil && c.ctx.Err() == nil {
		c.m.log.Warn("cannot announce that a client receives from its shared subscriptions again; "+
			"messages that wait for other subscribers stay there until a subscriber connects", "client", c.client.ID.String(), "error", err)
	}
}

// removeSubscriptions removes the filters of an UNSUBSCRIBE from the router.
func (c *conn) removeSubscriptions(filters []string) (existed []bool, _ error) {
	if c.isNarrowed() {
		unlock, err := c.m.lockSession(c.ctx, c.client.ID, nil) // otherwise announceMemberships could add one again
		if err != nil {
			return nil, err
		}
		defer unlock()
		if err := c.recordRestriction(); err != nil {
			return nil, err
		}
	}
	return c.m.cfg.Router.Unsubscribe(c.ctx, c.subject(c.mayUnsubscribeAlone()), filters)
}

// recheckSubscriptions is checkSubscriptions for a connected client.
func (c *conn) recheckSubscriptions(ctx context.Context, filters []string) error {
	unlock, err := c.m.lockSession(ctx, c.client.ID, nil)
	if err != nil {
		return err
	}
	defer unlock()
	var subs []message.Subscription
	for _, f := range filters {
		if sub, ok := c.m.cfg.Router.Subscription(c.client.ID, f); ok {
			subs = append(subs, sub)
		} else {
			c.endSuspension(f)
		}
	}
	return c.checkSubscriptions(subs)
}

// onRecheckTimer checks the suspended subscriptions, and runs again as long as there are any.
func (c *conn) onRecheckTimer() {
	c.m.runGuarded(c, func() {
		err := c.recheckSubscriptions(c.ctx, slices.Collect(maps.Keys(c.listSuspended())))
		since := slices.Collect(maps.Values(c.listSuspended()))
		if len(since) == 0 {
			return
		}
		err = cmp.Or(err, c.recordRestriction())
		age := time.Since(slices.MinFunc(since, time.Time.Compare))
		if limit := c.settings.MaxSuspension; err == nil && limit > 0 && age >= limit {
			err = c.closeAfterSuspension()
		}
		if err != nil && c.ctx.Err() == nil {
			c.m.log.Debug("cannot check suspended subscriptions; trying again", "client", c.client.ID.String(), "error", err)
		}
		c.setTimer(recheckTimer, min(max(age/2, minRecheckPause), maxRecheckPause), c.onRecheckTimer)
	})
}

// closeAfterSuspension disconnects the client. Its next CONNECT removes the refused subscriptions and reports a new
// session, which is the only way in which MQTT can tell a client to subscribe again.
func (c *conn) closeAfterSuspension() error {
	if c.durable {
		if err := c.m.postponeAuthorization(c.ctx, c.subject(true)); err != nil {
			return err
		}
	}
	c.refuse(hook.Deny(packet.NotAuthorized, "").Because("a subscription has been suspended for max_subscription_suspension"))
	return nil
}
