package session

import (
	"context"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// OfflineSource has the facts about the sessions without a connection. Its methods are called under the lock of a queue.
type OfflineSource interface {
	// FindLogin returns the user of the last client, or nil if it is unknown. isNarrowed is Registration.SubscriptionsRemoved.
	FindLogin(id message.SessionID) (user *message.User, isNarrowed bool)
	Subscriptions(id message.SessionID) []message.Subscription
	// HasCurrentRules reports whether this node is certain to have the latest rules of the cluster.
	HasCurrentRules() bool
	// RulesEdition grows with each change of those rules.
	RulesEdition() uint64
	// ReauthorizesOnResume returns Settings.ReauthorizeOnResume.
	ReauthorizesOnResume() bool
	// AcceptsWideFilters reports whether allow_wide_subscriptions is in effect. It is cheap while the setting is off.
	AcceptsWideFilters() bool
}

// OfflineRules implements queue.OfflineRules. It predicts the permissions that a session will have when its user returns. The
// client may choose any listener, so a message is unreadable only if the plugins of all listeners agree.
type OfflineRules struct {
	Hooks  *hook.Registry
	Source OfflineSource
}

// Edition implements queue.OfflineRules.
func (o OfflineRules) Edition() uint64 {
	edition := 4 * (o.Hooks.Edition() + o.Source.RulesEdition())
	if o.Source.AcceptsWideFilters() {
		edition += 2
	}
	if o.Source.ReauthorizesOnResume() {
		edition++
	}
	return edition
}

// IsDenied implements queue.OfflineRules. Outdated rules deny nothing here, so the queue keeps the message while it has room.
func (o OfflineRules) IsDenied(id message.SessionID, name string) bool {
	chains := o.Hooks.Chains()
	if len(chains) == 0 || slices.ContainsFunc(chains, func(c *hook.Chain) bool { return !c.HasDenyRules() }) {
		return false
	}
	client, _ := o.findClient(id)
	if client == nil {
		return false
	}
	for _, c := range chains {
		if !c.FindDenials(client).DeniesRead(client, "", name) {
			return false
		}
	}
	return o.Source.HasCurrentRules()
}

// IsWithheld implements queue.OfflineRules. The messages of a subscription without any permission are kept, as for a suspended one.
func (o OfflineRules) IsWithheld(id message.SessionID, name string) bool {
	if !o.Source.AcceptsWideFilters() {
		return false
	}
	client, _ := o.findClient(id)
	chains := o.Hooks.Chains()
	if client == nil || len(chains) == 0 || slices.ContainsFunc(chains, func(c *hook.Chain) bool { return mayGrantTopic(c, client, name) }) {
		return false
	}
	isMatched := false
	for _, sub := range o.Source.Subscriptions(id) {
		f := splitFilter(sub.Filter)
		if !f.matches(queue.Subject{Topic: name}) {
			continue
		}
		if !slices.ContainsFunc(chains, func(c *hook.Chain) bool { return hasReadableTopic(c, client, f) }) {
			return false
		}
		isMatched = true
	}
	return isMatched && o.Source.HasCurrentRules()
}

// mayGrantTopic is false only if the rules alone decide, and none of them lets the client read the topic.
func mayGrantTopic(chain *hook.Chain, client *hook.Client, name string) bool {
	hasRule, undecided := chain.HasReadRule(client, "", name)
	return hasRule || undecided != nil || !chain.SubscribesByRules()
}

// FindLimits implements queue.OfflineRules.
func (o OfflineRules) FindLimits(id message.SessionID) queue.ReadLimits {
	client, isNarrowed := o.findClient(id)
	chains := o.Hooks.Chains()
	if client == nil || len(chains) == 0 {
		return nil
	}
	var limits offlineLimits
	for _, c := range chains {
		p := o.predictPermissions(c, client, isNarrowed)
		if p.allowsAll && p.denials == nil && p.readRules == nil {
			return nil
		}
		limits = append(limits, p)
	}
	return limits
}

// findClient returns nil for a session to which no rules apply, or whose user is unknown.
func (o OfflineRules) findClient(id message.SessionID) (_ *hook.Client, isNarrowed bool) {
	user, isNarrowed := o.Source.FindLogin(id)
	if user == nil || id.Has(message.Configured) {
		return nil, false
	}
	return &hook.Client{ID: id, Username: user.Name, HasUsername: user.Named, AcceptsWideFilters: o.Source.AcceptsWideFilters()}, isNarrowed
}

// predictPermissions returns what a connection would get from startRestriction. Plugins that need the connection, or may
// wait, are assumed to grant all subscriptions.
func (o OfflineRules) predictPermissions(chain *hook.Chain, client *hook.Client, isNarrowed bool) *permissions {
	subs := o.Source.Subscriptions(client.ID)
	granted := subs
	if chain.SubscribesByRules() && (isNarrowed || o.Source.ReauthorizesOnResume()) {
		granted = slices.DeleteFunc(slices.Clone(subs), func(s message.Subscription) bool {
			d := authorizeSubscription(context.Background(), chain, *client, s)
			return !d.isGranted && d.err == nil
		})
	}
	p := &permissions{allowsAll: true}
	if isNarrowed || len(granted) < len(subs) {
		p = newPermissions(granted)
		slices.Sort(p.wild) // for Equal
	}
	p.client, p.denials = client, chain.FindDenials(client)
	if client.AcceptsWideFilters && chain.SubscribesByRules() {
		p.readRules = chain
	}
	return p
}

// offlineLimits implements queue.ReadLimits with the permissions of each chain.
type offlineLimits []*permissions

// Forbids implements queue.ReadLimits.
func (l offlineLimits) Forbids(name string) bool {
	return !slices.ContainsFunc(l, func(p *permissions) bool {
		hasRule := p.readRules == nil || mayGrantTopic(p.readRules, p.client, name)
		return hasRule && p.AllowsTopic(name) && !p.Denies("", name)
	})
}

// Denies implements queue.ReadLimits.
func (l offlineLimits) Denies(name string) bool {
	return !slices.ContainsFunc(l, func(p *permissions) bool { return !p.Denies("", name) })
}

// Equal implements queue.ReadLimits for the limits of one registration.
func (l offlineLimits) Equal(other queue.ReadLimits) bool {
	o, _ := other.(offlineLimits)
	return slices.EqualFunc(l, o, func(p, q *permissions) bool {
		hasSameFilters := p.allowsAll == q.allowsAll && maps.Equal(p.exact, q.exact) && slices.Equal(p.wild, q.wild)
		isImmutable := p.readRules == nil && q.readRules == nil
		return hasSameFilters && isImmutable && slices.Equal(p.denials, q.denials)
	})
}
