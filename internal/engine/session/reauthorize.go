package session

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The messages of a session are protected from a client with fewer rights: another user, or the same user with a narrower token.
// Subscriptions are authorized again, and messages for refused ones are not sent.

func (c *conn) user() message.User {
	return message.User{Name: c.client.Username, Named: c.client.HasUsername}
}

// authorizeResumed authorizes the subscriptions of an existing session again. Refused ones are removed if another user
// resumes it, or if the credential has its own rights (check). Otherwise they are suspended. isNew: CONNACK must have
// session present = 0, because the client may rely on subscriptions that were removed.
func (c *conn) authorizeResumed(registration *Registration, check bool) (isNew bool, res hook.Result) {
	if registration.SubscriptionsRemoved || registration.OtherUser && !c.mayReadEverything() {
		c.restrict()
	}
	if !registration.OtherUser && !check {
		mayHaveWideFilters := registration.SubscriptionsRemoved
		if (c.settings.ReauthorizeOnResume || mayHaveWideFilters) && !c.listener.IsTrusted {
			if err := c.checkSubscriptions(c.m.cfg.Router.Subscriptions(c.client.ID)); err != nil {
				return false, deny(packet.ServerUnavailable, "the subscriptions of the session could not be reauthorized: %v", err)
			}
		}
		return false, hook.Allow()
	}
	hasRemoved, res := c.removeRefusedSubscriptions(registration.OtherUser)
	if !res.Allowed() {
		return false, res
	}
	isNew = hasRemoved || registration.OtherUser && registration.SubscriptionsRemoved
	if isNew {
		if err := registration.Queue.ResetInFlight(); err != nil {
			c.m.log.Error("a client's permissions have changed, and the broker failed to reset the client's in-flight messages",
				"client", c.client.ID.String(), "error", err)
			return false, deny(packet.ServerUnavailable, "the client's permissions have changed, and its in-flight messages could not be reset")
		}
	}
	hasWideFilter := c.hasUnrecordedWideFilter()
	if hasWideFilter && !registration.OtherUser {
		if err := c.recordWideFilters(); err != nil {
			return false, deny(packet.ServerUnavailable, "%v", err)
		}
	}
	if !registration.OtherUser {
		return isNew, hook.Allow()
	}
	s, user := c.subject(true), c.user()
	isUnrecorded, isIncomplete := c.isNarrowed() && !isNew, registration.PreviousIncomplete
	c.spawn(func() { // until this is stored, each CONNECT authorizes the subscriptions again
		narrowed := hasWideFilter
		if !narrowed && isUnrecorded {
			narrowed = isIncomplete || c.hasUnsubscribedMessages()
		}
		if err := c.m.cfg.Registrar.NoteUser(c.ctx, s, &user, narrowed); err != nil && c.ctx.Err() == nil {
			c.m.log.Debug("cannot store the user name of a session", "client", c.client.ID.String(), "error", err)
		}
	})
	return isNew, hook.Allow()
}

// mayReadEverything reports whether the client may subscribe to all topics. Webhooks and scripts are not asked about
// a filter that the client has not requested.
func (c *conn) mayReadEverything() bool {
	if c.listener.IsTrusted {
		return true
	}
	if c.listener.Chain.MayWait(hook.PointAuthOnSubscribe) {
		return false
	}
	all := message.Subscription{Filter: "#"}
	d := authorizeSubscription(c.ctx, c.listener.Chain, c.client, all)
	return d.isGranted && !d.isWide() && d.subscription == all
}

// hasUnsubscribedMessages reports whether the queue may have a message that no subscription matches. A former user
// leaves such messages by unsubscribing.
func (c *conn) hasUnsubscribedMessages() (found bool) {
	p := newPermissions(c.m.cfg.Router.Subscriptions(c.client.ID))
	err := c.m.cfg.Queues.Messages(c.client.ID, 0, msgstore.Inspection{}, func(w queue.WaitingMessage) bool {
		found = c.ctx.Err() != nil || !p.AllowsTopic(w.Message.Topic)
		return !found
	})
	return found || err != nil
}

// authorizeAfterAuth authorizes the subscriptions again after a re-authentication.
func (c *conn) authorizeAfterAuth() hook.Result {
	unlock, err := c.m.lockSession(c.ctx, c.client.ID, nil)
	if err != nil {
		return deny(packet.ServerUnavailable, "%v", err)
	}
	defer unlock()
	_, res := c.removeRefusedSubscriptions(false)
	return res
}

// removeRefusedSubscriptions is reauthorizeSubscriptions with the rights of c. The session is locked.
func (c *conn) removeRefusedSubscriptions(replace bool) (hasRemoved bool, _ hook.Result) {
	removed, _, err := c.m.reauthorizeSubscriptions(c.ctx, c.subject(c.mayUnsubscribeAlone()), c.listener.Chain, c.client, replace)
	if err != nil {
		return false, deny(packet.ServerUnavailable, "the subscriptions of the session could not be reauthorized: %v", err)
	}
	if len(removed) == 0 {
		return false, hook.Allow()
	}
	c.m.log.Info("subscriptions were removed, because the client's user or token does not allow them",
		"client", c.client.ID.String(), "user", c.client.Username, "removed", len(removed))
	for _, filter := range removed {
		c.reportRefusedFilter(filter)
	}
	c.spawn(func() { c.listener.Chain.OnTopicUnsubscribed(c.client.ID, removed) })
	return true, hook.Allow()
}

// postponeAuthorization makes the next CONNECT of a session authorize its subscriptions, by
// recording a user that no client has. The client gets no message until then.
func (m *Manager) postponeAuthorization(ctx context.Context, s Subject) error {
	if _, imported := m.cfg.Registrar.Find(s.ID); imported { // it has such a user already
		return nil
	}
	return m.cfg.Registrar.NoteUser(ctx, s, &message.User{Name: "$unchecked"}, false)
}

// reauthorizeSubscriptions authorizes all subscriptions of a session again. It removes those that
// plugins refuse and, with replace, replaces those that plugins change. It returns the former filters
// of both. If the plugins cannot decide about one, nothing changes and the error is hook.ErrUndecided.
func (m *Manager) reauthorizeSubscriptions(
	ctx context.Context, s Subject, chain *hook.Chain, client hook.Client, replace bool,
) (removed, replaced []string, err error) {
	subs := m.cfg.Router.Subscriptions(s.ID)
	decisions := make([]decision, len(subs))
	for i, old := range subs {
		decisions[i] = authorizeSubscription(ctx, chain, client, old)
		if decisions[i].err != nil {
			return nil, nil, decisions[i].err
		}
	}
	var obsolete []string
	for i, old := range subs {
		now, granted := decisions[i].subscription, decisions[i].isGranted
		switch {
		case granted && (now == old || !replace):
			continue
		case granted:
			replacements := append([]message.Subscription{now}, decisions[i].further...)
			for j := range replacements {
				replacements[j].RetainHandling = 2 // the session already has the retained messages
			}
			if _, err := m.subscribe(ctx, s, replacements...); err != nil {
				return nil, replaced, err
			}
			replaced = append(replaced, old.Filter)
		default:
			removed = append(removed, old.Filter)
		}
		if !granted || now.Filter != old.Filter {
			obsolete = append(obsolete, old.Filter)
		}
	}
	if ctx.Err() != nil { // plugins refuse everything after the end of ctx
		return nil, replaced, ctx.Err()
	}
	if err := m.applyDecisions(ctx, s, client, subs, decisions); err != nil {
		return nil, replaced, err
	}
	if len(obsolete) == 0 {
		return nil, replaced, nil
	}
	if s.Durable && len(removed) > 0 { // before the removal, so that queued messages are not sent after a crash in between
		if err := m.cfg.Registrar.NoteUser(ctx, s, nil, true); err != nil {
			return nil, replaced, fmt.Errorf("could not record that subscriptions of client %s were removed: %w", s.ID, err)
		}
	}
	if len(removed) > 0 {
		for _, c := range m.connsOf(s.ID) {
			c.restrict()
		}
	}
	if _, err := m.unsubscribe(ctx, s, obsolete...); err != nil {
		return nil, replaced, err
	}
	return removed, replaced, nil
}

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
