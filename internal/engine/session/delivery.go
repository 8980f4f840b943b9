package session

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Single messages are checked at their delivery with allow_wide_subscriptions, and if a plugin checks deliveries.

// deliveryCheck implements queue.DeliveryCheck for one connection.
type deliveryCheck struct {
	c *conn

	mu sync.Mutex // guards the fields below; it is taken under the lock of the queue
	// grants is nil unless the session may have wide filters. A message then needs a read rule, or a subscription that another
	// plugin has granted to this connection. So a subscription that is missing here grants nothing, however it has arrived.
	grants  map[sharedFilter]hook.Grant
	screens map[sharedFilter]*Screen
	// isRecorded says that the session is known to be marked; see recordWideFilters.
	isRecorded bool
}

func splitFilter(filter string) sharedFilter {
	group, inner, _ := topic.SplitShare(filter)
	return sharedFilter{group, inner}
}

func (f sharedFilter) matches(s queue.Subject) bool {
	if s.Group != "" {
		return f == sharedFilter{s.Group, s.Filter}
	}
	return f.group == "" && topic.Match(f.filter, s.Topic)
}

// findDeliveryCheck returns nil unless the messages of the connection are checked.
func (c *conn) findDeliveryCheck() *deliveryCheck {
	if r := c.restriction.Load(); r != nil {
		return r.check.Load()
	}
	return nil
}

// ensureDeliveryCheck has all further messages of the connection checked. The session is locked.
func (c *conn) ensureDeliveryCheck(needsRules bool) *deliveryCheck {
	r := c.ensureRestriction()
	r.check.CompareAndSwap(nil, &deliveryCheck{c: c})
	k := r.check.Load()
	k.mu.Lock()
	if needsRules && k.grants == nil {
		k.grants = map[sharedFilter]hook.Grant{}
	}
	k.mu.Unlock()
	c.updatePermissions()
	return k
}

// prepareDeliveryCheck begins the check for a new connection that needs it. The session is locked.
func (c *conn) prepareDeliveryCheck(registration *Registration) {
	needsRules := c.client.AcceptsWideFilters
	if c.mode != queue.Exclusive {
		needsRules = slices.ContainsFunc(c.m.connsOf(c.client.ID), func(other *conn) bool { return other.client.AcceptsWideFilters })
	}
	if !needsRules && !c.listener.Chain.HasDeliveryCheckers() {
		return
	}
	k := c.ensureDeliveryCheck(needsRules)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isRecorded = registration.SubscriptionsRemoved && c.mode == queue.Exclusive // otherwise it may describe another connection
}

// startDeliveryCheck is ensureDeliveryCheck for a caller that has not locked the session.
func (c *conn) startDeliveryCheck(ctx context.Context, needsRules bool) error {
	unlock, err := c.m.lockSession(ctx, c.client.ID, nil)
	if err != nil {
		return err
	}
	defer unlock()
	c.ensureDeliveryCheck(needsRules)
	return nil
}

// followDeliveryCheckers applies a plugin that was attached after the client had connected.
func (c *conn) followDeliveryCheckers() {
	if c.listener.Chain.HasDeliveryCheckers() && c.findDeliveryCheck() == nil {
		_ = c.startDeliveryCheck(c.ctx, false) // an error means that the connection has ended
	}
}

// TryDecide implements queue.DeliveryCheck.
func (k *deliveryCheck) TryDecide(s queue.Subject) queue.Verdict {
	v, _ := k.applyRules(s)
	if v == queue.Allowed && k.c.listener.Chain.HasDeliveryCheckers() {
		return queue.Undecided
	}
	return v
}

// Decide implements queue.DeliveryCheck. It authorizes doubtful subscriptions again, so that one without any permission is
// suspended and keeps its messages.
func (k *deliveryCheck) Decide(s queue.Subject) queue.Verdict {
	c := k.c
	v, doubtful := k.applyRules(s)
	if active := c.omitSuspended(doubtful); len(active) > 0 {
		_ = c.recheckSubscriptions(c.ctx, active) // an undecided subscription is suspended too
		v, doubtful = k.applyRules(s)
	}
	isAllowed := v == queue.Allowed && c.listener.Chain.MayDeliver(c.ctx, &c.client, s.Group, s.Topic)
	switch {
	case c.ctx.Err() != nil: // plugins refuse everything after the end of the connection
		return queue.Undecided
	case isAllowed:
		return queue.Allowed
	case v == queue.Undecided && len(c.omitSuspended(doubtful)) == 0:
		return queue.Unsubscribed
	}
	return queue.Withheld
}

func (c *conn) omitSuspended(filters []string) []string {
	if len(filters) == 0 {
		return nil
	}
	suspended := c.listSuspended()
	return slices.DeleteFunc(slices.Clone(filters), func(filter string) bool { return !suspended[filter].IsZero() })
}

// applyRules decides by the current rules and the grants, without asking a plugin that may wait. A message without a read rule is
// withheld only if each subscription that matches it is known to depend on the rules, and still has some readable topic. Otherwise the
// verdict is Undecided, and doubtful has the filters that must be authorized again.
func (k *deliveryCheck) applyRules(s queue.Subject) (_ queue.Verdict, doubtful []string) {
	c, chain := k.c, k.c.listener.Chain
	if chain.IsReadDenied(&c.client, s.Group, s.Topic) {
		return queue.Withheld, nil
	}
	hasRule, undecided := chain.HasReadRule(&c.client, s.Group, s.Topic)
	if hasRule || k.isGrantedWithoutRule(s) {
		return queue.Allowed, nil
	}
	isMatched := false
	for _, sub := range c.m.cfg.Router.Subscriptions(c.client.ID) {
		f := splitFilter(sub.Filter)
		if !f.matches(s) {
			continue
		}
		isMatched = true
		if undecided != nil || !k.dependsOnRules(f) || !hasReadableTopic(chain, &c.client, f) {
			doubtful = append(doubtful, sub.Filter)
		} else if screen := k.findScreen(f); screen != nil {
			c.m.cfg.Router.SetScreen(c.client.ID, sub.Filter, screen)
		}
	}
	if isMatched && doubtful == nil {
		return queue.Withheld, nil
	}
	return queue.Undecided, doubtful
}

func hasReadableTopic(chain *hook.Chain, client *hook.Client, f sharedFilter) bool {
	hasRule, _ := chain.HasReadRule(client, f.group, f.filter)
	return hasRule
}

func (k *deliveryCheck) isGrantedWithoutRule(s queue.Subject) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.grants == nil {
		return true
	}
	if g, ok := k.grants[sharedFilter{s.Group, cmp.Or(s.Filter, s.Topic)}]; ok && g == hook.GrantedByPlugin { // needs no search
		return true
	}
	for f, g := range k.grants {
		if g == hook.GrantedByPlugin && f.matches(s) {
			return true
		}
	}
	return false
}

func (k *deliveryCheck) dependsOnRules(f sharedFilter) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	g, ok := k.grants[f]
	return ok && g != hook.GrantedByPlugin
}

// setGrant records the grounds on which the connection has a filter. k may be nil.
func (k *deliveryCheck) setGrant(filter string, g hook.Grant) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.grants != nil {
		k.grants[splitFilter(filter)] = g
		k.endScreen(splitFilter(filter))
	}
}

// deleteGrant is for a filter that was refused or removed. k may be nil.
func (k *deliveryCheck) deleteGrant(filter string) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.grants, splitFilter(filter))
	k.endScreen(splitFilter(filter))
}

// applyDecision records the answer of the plugins about an existing subscription.
func (c *conn) applyDecision(sub message.Subscription, d decision) {
	if d.isGranted {
		c.findDeliveryCheck().setGrant(sub.Filter, d.grant)
	} else {
		c.findDeliveryCheck().deleteGrant(sub.Filter)
	}
}

// forgetRemovedGrants deletes the grants for those of the filters that the session does not have.
func (c *conn) forgetRemovedGrants(filters []string) {
	k := c.findDeliveryCheck()
	if k == nil {
		return
	}
	for _, filter := range filters {
		if _, exists := c.m.cfg.Router.Subscription(c.client.ID, filter); !exists {
			k.deleteGrant(filter)
		}
	}
}
