package hook

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// RuleSource is implemented by plugins whose rules depend only on the names of a client. Unlike other plugins, they
// can decide after the connection has ended, and on another node.
type RuleSource interface {
	// HasWriteRule reports whether a rule lets the client publish to the topic. The error is ErrUndecided if the
	// plugin does not have its rules yet.
	HasWriteRule(c *Client, topic string) (bool, error)
}

// AuthzPlugins returns the names with which the chain was created; see Registry.Chain.
func (c *Chain) AuthzPlugins() []string {
	if c == nil {
		return nil
	}
	return c.authz
}

// SubscribesByRules reports whether RuleSources alone decide about subscriptions, so that the chain needs no connection for that.
func (c *Chain) SubscribesByRules() bool {
	t := c.load()
	if t == nil || t.interests.Topics != AsksPlugins {
		return false
	}
	for _, s := range t.authOnSubscribe {
		if _, ok := s.call.(RuleSource); !ok {
			return false
		}
	}
	return len(t.authOnSubscribe) > 0
}

// HasWriteRule asks each RuleSource among the named plugins of the chain's Registry, or among all without names.
func (c *Chain) HasWriteRule(plugins []string, client *Client, topic string) (_ bool, undecided error) {
	if c == nil {
		return false, nil
	}
	c.registry.mu.Lock()
	chosen := c.registry.chosen(plugins)
	c.registry.mu.Unlock()
	for _, p := range chosen {
		source, ok := p.value.(RuleSource)
		if !ok {
			continue
		}
		if found, err := source.HasWriteRule(client, topic); found {
			return true, nil
		} else if err != nil {
			undecided = err
		}
	}
	return false, undecided
}

// Deny rules and limits on client ids override the answers of all plugins, whatever their order.

// DenySource is implemented by plugins that can have deny rules. Registry.Refresh has to follow each change of the rules.
type DenySource interface {
	// DenyRules returns the current rules, or nil if there are none.
	DenyRules() DenyRules
}

// DenyRules are the deny rules of one plugin. Values are immutable and comparable, and their methods do not wait.
type DenyRules interface {
	// AppliesTo reports whether a rule forbids the client to read anything.
	AppliesTo(c *Client) bool
	// DeniesRead reports whether a rule forbids reading a topic, or all topics of a filter. group is empty except for a shared subscription.
	DeniesRead(c *Client, group, filter string) bool
	// DeniesWrite reports whether a rule forbids publishing to a topic.
	DeniesWrite(c *Client, topic string) bool
}

// ClientIDChecker is implemented by plugins that limit the client ids of users, whichever plugin has authenticated them.
type ClientIDChecker interface {
	CheckClientID(c *Client) Result
}

// Denials are the deny rules of all plugins for one client, at one time.
type Denials []DenyRules

// DeniesRead reports whether any of the rules forbid reading; see DenyRules.
func (d Denials) DeniesRead(c *Client, group, filter string) bool {
	return slices.ContainsFunc(d, func(r DenyRules) bool { return r.DeniesRead(c, group, filter) })
}

// FindDenials returns the deny rules that limit the reading of a client, or nil.
func (c *Chain) FindDenials(client *Client) (d Denials) {
	if t := c.load(); t != nil {
		for _, s := range t.denySources {
			if r := s.DenyRules(); r != nil && r.AppliesTo(client) {
				d = append(d, r)
			}
		}
	}
	return d
}

// HasDenyRules reports whether a plugin of the chain has a deny rule for any client.
func (c *Chain) HasDenyRules() bool {
	t := c.load()
	return t != nil && slices.ContainsFunc(t.denySources, func(s DenySource) bool { return s.DenyRules() != nil })
}

// IsPublishDenied asks each DenySource among the named plugins of the chain's Registry, or among all without names.
func (c *Chain) IsPublishDenied(plugins []string, client *Client, name string) bool {
	if c == nil {
		return false
	}
	c.registry.mu.Lock()
	sources := findImplementers[DenySource](c.registry.chosen(plugins))
	c.registry.mu.Unlock()
	return isWriteDenied(sources, client, name)
}

// Changes returns a channel for one receiver. It gets a signal after a plugin was attached, detached or refreshed.
func (r *Registry) Changes() <-chan struct{} { return r.changed }

// DeniedCause is the Result.Cause of a refusal by a deny rule.
const DeniedCause = "a deny rule forbids the topic"

func refuseDenied() Result { return Deny(packet.NotAuthorized, "").Because(DeniedCause) }

func isWriteDenied(sources []DenySource, c *Client, name string) bool {
	for _, s := range sources {
		if r := s.DenyRules(); r != nil && r.DeniesWrite(c, name) {
			return true
		}
	}
	return false
}

func isReadDenied(sources []DenySource, c *Client, group, filter string) bool {
	for _, s := range sources {
		if r := s.DenyRules(); r != nil && r.DeniesRead(c, group, filter) {
			return true
		}
	}
	return false
}

// hasDeniedFilter reports whether a filter of s matches only denied topics.
func (t *table) hasDeniedFilter(s *Subscribe) bool {
	for _, sub := range s.Subscriptions {
		if group, inner, _ := topic.SplitShare(sub.Filter); isReadDenied(t.denySources, &s.Client, group, inner) {
			return true
		}
	}
	return false
}

func findImplementers[T any](plugins []*plugin) (list []T) {
	for _, p := range plugins {
		if v, ok := p.value.(T); ok {
			list = append(list, v)
		}
	}
	return list
}

// Open access does not apply to the users that the cluster stores. An operator who adds such a user expects its password and its rules
// to apply, also where allow_anonymous or the hook of a program admits everybody else.

// UserStore is implemented by the plugin with the users of the cluster.
type UserStore interface {
	AuthOnRegister
	// StoresUser reports whether the client has the name of such a user. It does not wait.
	StoresUser(c *Client) bool
}

func findUserStore(plugins []*plugin) (s subscriber[UserStore]) {
	for _, p := range plugins {
		if store, ok := p.value.(UserStore); ok {
			return subscriber[UserStore]{p, store}
		}
	}
	return s
}

// admitUnlessStored admits a client that needs no login, unless it claims the name of a stored user without proof.
func (c *Chain) admitUnlessStored(ctx context.Context, r *Register) Result {
	t := c.load()
	if t == nil || t.loginStore.call == nil || r.HasCertifiedName || !t.loginStore.call.StoresUser(&r.Client) {
		return Allow()
	}
	_, res := guard(c, t.loginStore, PointAuthOnRegister, func(s UserStore) (*RegisterModifiers, Result) { return s.AuthOnRegister(ctx, r) })
	if res.Verdict == Refuse {
		return res
	}
	if res.Verdict == OK {
		r.Proof = message.Verified
	}
	return Allow()
}

// asksPlugins reports whether the client needs the permission of a plugin for a topic, whatever an Interceptor says.
func (t *table) asksPlugins(c *Client) bool {
	return t.interests.Topics == AsksPlugins || t.ruleStore.call != nil && t.ruleStore.call.StoresUser(c)
}
