package hook

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file has the checks that override the answers of all plugins, whatever their order.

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
