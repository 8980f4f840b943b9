package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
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

// Screen lets the router pass over a wide filter whose client may not read a message, without a visit to its queue. It only saves
// time: the queue decides about every message that a screen does not withhold. It ends with its connection, or with the filter's grant.
type Screen struct {
	conn   atomic.Pointer[conn] // nil after the end, so that the router keeps no connection in memory
	filter hook.WideFilter
	stop   func() bool
}

// Withholds reports whether the queue would certainly withhold the messages of a topic from this filter. It does not wait. s may be nil.
func (s *Screen) Withholds(name string) bool {
	if s == nil {
		return false
	}
	c := s.conn.Load()
	return c != nil && c.listener.Chain.Withholds(&c.client, &s.filter, name) && c.ctx.Err() == nil
}

// findScreen returns nil unless the rules alone decide about a filter of the session, and for all its connections. k may be nil.
func (k *deliveryCheck) findScreen(f sharedFilter) *Screen {
	if k == nil || f.group != "" || k.c.mode != queue.Exclusive {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := k.screens[f]; s != nil || k.grants[f] != hook.GrantedInPart {
		return s
	}
	s := &Screen{filter: hook.WideFilter{Filter: f.filter}}
	s.conn.Store(k.c)
	s.stop = context.AfterFunc(k.c.ctx, func() { s.conn.Store(nil) })
	if k.screens == nil {
		k.screens = map[sharedFilter]*Screen{}
	}
	k.screens[f] = s
	return s
}

// endScreen follows each change of a grant. The caller has locked k.mu.
func (k *deliveryCheck) endScreen(f sharedFilter) {
	if s := k.screens[f]; s != nil {
		s.conn.Store(nil)
		s.stop()
		delete(k.screens, f)
	}
}

// A wide filter must not deliver to a connection without allow_wide_subscriptions. So before such a filter takes effect, its durable
// session is marked as narrowed. Every later connection then authorizes the subscriptions again, and gets only the messages of those
// that it is granted.

// newOfflineClient describes a session without a connection to the plugins.
func (m *Manager) newOfflineClient(id message.SessionID) hook.Client {
	return hook.Client{ID: id, AcceptsWideFilters: m.cfg.Settings().AllowWideSubscriptions}
}

func (d decision) isWide() bool { return d.isGranted && d.grant == hook.GrantedInPart }

func (f requestedFilter) isWide() bool { return !f.reason.Failed() && f.grant == hook.GrantedInPart }

// hasUnrecordedWideFilter reports whether the connection has a wide filter, and its session may lack the mark.
func (c *conn) hasUnrecordedWideFilter() bool {
	k := c.findDeliveryCheck()
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isRecorded {
		return false
	}
	for _, g := range k.grants {
		if g == hook.GrantedInPart {
			return true
		}
	}
	return false
}

// recordWideFilters marks the session, unless that has been done. The connection has a deliveryCheck.
func (c *conn) recordWideFilters() error {
	k := c.findDeliveryCheck()
	k.mu.Lock()
	isRecorded := k.isRecorded
	k.mu.Unlock()
	if isRecorded {
		return nil
	}
	if err := c.m.markSession(c.ctx, c.subject(true)); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isRecorded = true
	return nil
}

func (m *Manager) markSession(ctx context.Context, s Subject) error {
	if !s.Durable {
		return nil
	}
	if err := m.cfg.Registrar.NoteUser(ctx, s, nil, true); err != nil {
		return fmt.Errorf("could not record that client %s has a wide filter: %w", s.ID, err)
	}
	return nil
}

// admitWideFilters prepares the filters of a SUBSCRIBE for the router. It refuses the wide ones if they cannot be made safe.
func (c *conn) admitWideFilters(filters []requestedFilter) {
	k := c.findDeliveryCheck()
	if k == nil {
		return
	}
	var err error
	if slices.ContainsFunc(filters, requestedFilter.isWide) {
		err = c.checkOtherConnections()
		if err == nil {
			err = c.recordWideFilters()
		}
	}
	for i := range filters {
		switch f := &filters[i]; {
		case f.isWide() && err != nil:
			f.reason, f.cause = packet.UnspecifiedError, err.Error()
		case !f.reason.Failed():
			k.setGrant(f.Filter, f.grant)
		}
	}
}

// checkOtherConnections starts the check for the connections that share the session, and are older than the setting.
func (c *conn) checkOtherConnections() error {
	for _, other := range c.m.connsOf(c.client.ID) {
		if other.client.AcceptsWideFilters {
			continue
		}
		if err := other.startDeliveryCheck(c.ctx, true); err != nil {
			return err
		}
	}
	return nil
}

// keepIfWide returns the decision about an existing subscription, or a refusal if it is wide and the session cannot be marked.
func (c *conn) keepIfWide(d decision) decision {
	if !d.isWide() {
		return d
	}
	if err := c.recordWideFilters(); err != nil {
		return decision{subscription: d.subscription, err: fmt.Errorf("%w: %w", hook.ErrUndecided, err)}
	}
	return d
}

// applyDecisions passes the decisions about all subscriptions of a session to the connection for which they were made. Other
// connections ask again. It marks the session if a filter is wide, except during CONNECT, where authorizeResumed does that.
func (m *Manager) applyDecisions(ctx context.Context, s Subject, client hook.Client, subs []message.Subscription, decisions []decision) error {
	conns := m.connsOf(s.ID)
	for _, c := range conns {
		for i, sub := range subs {
			if c.client == client {
				c.applyDecision(sub, decisions[i])
			} else {
				c.findDeliveryCheck().deleteGrant(sub.Filter)
			}
		}
	}
	isConnecting := len(conns) > 0 && !conns[0].isAttached()
	if isConnecting || !slices.ContainsFunc(decisions, decision.isWide) {
		return nil
	}
	return m.markSession(ctx, s)
}

// checkMergedSession starts the check if another node may have added a wide filter to the session during a netsplit.
func (c *conn) checkMergedSession() {
	isNarrowed := c.m.cfg.IsNarrowed
	if isNarrowed == nil || c.client.AcceptsWideFilters || c.listener.IsTrusted || !isNarrowed(c.client.ID) {
		return
	}
	// The caller must not wait for the lock of the session. An error means that the connection has ended.
	time.AfterFunc(0, func() { _ = c.startDeliveryCheck(c.ctx, true) })
}

func (c *conn) reportRefusedFilter(filter string) {
	if report := c.m.cfg.OnFilterRefused; report != nil {
		report(&c.client, filter)
	}
}
