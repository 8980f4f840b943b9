package hook

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file has the check at delivery, which decides about each message instead of its subscription. In its arguments,
// group is empty except for a shared subscription.

// ReadRuleSource is a RuleSource that can tell which topics of a filter a client may read.
type ReadRuleSource interface {
	// ReadRules returns the current rules, or nil if there are none. It does not wait. The error is ErrUndecided if the
	// plugin does not have its rules yet.
	ReadRules() (ReadRules, error)
}

// ReadRules is one version of the rules of a plugin. It never changes, and equal values have the same rules.
type ReadRules interface {
	// AllowsSome reports whether a rule lets the client read a topic, or at least one topic of a filter. It ignores deny rules.
	AllowsSome(c *Client, group, filter string) bool
	// ListReadable yields filters that together match every topic that the client may read, except those that begin with "$".
	ListReadable(c *Client) iter.Seq[string]
}

// DeliveryChecker is implemented by plugins that decide about each message before it is sent. They can only withhold
// messages that the subscriptions and the rules allow.
type DeliveryChecker interface {
	// MayDeliver is called without a lock, so a slow call delays only this client. Messages that are sent together and
	// have the same topic share one call, and a message that has to wait can cause several. ctx ends with the connection.
	MayDeliver(ctx context.Context, c *Client, group, topic string) bool
}

// Grant says on what grounds a filter was granted.
type Grant uint8

const (
	// GrantedByPlugin means that a plugin without read rules has allowed all topics of the filter.
	GrantedByPlugin Grant = iota
	// GrantedByRule means that one rule allows all topics of the filter.
	GrantedByRule
	// GrantedInPart means that the filter is wide: the rules allow only some of its topics.
	GrantedInPart
)

// GrantOf returns the grounds for a filter that the chain has granted. It is always GrantedByPlugin unless the client
// has AcceptsWideFilters.
func (s *Subscribe) GrantOf(filter string) Grant { return s.grants[filter] }

// recordRuleGrant records the grounds for the filters of s if the plugin that has allowed them has read rules.
func (s *Subscribe) recordRuleGrant(plugin any) {
	if _, hasRules := plugin.(ReadRuleSource); hasRules && s.grants != nil {
		for _, sub := range s.Subscriptions {
			s.grants[sub.Filter] = GrantedByRule
		}
	}
}

// grantWideFilter reports whether it has granted the only filter of s, about which no plugin has decided.
func (t *table) grantWideFilter(s *Subscribe) bool {
	if !s.Client.AcceptsWideFilters || len(s.Subscriptions) != 1 {
		return false
	}
	filter := s.Subscriptions[0].Filter
	group, inner, _ := topic.SplitShare(filter)
	isGranted, _ := t.hasReadRule(&s.Client, group, inner)
	if isGranted {
		s.grants[filter] = GrantedInPart
	}
	return isGranted
}

// HasReadRule asks each ReadRuleSource that decides about subscriptions. The error is nil if one of them has a rule.
func (c *Chain) HasReadRule(client *Client, group, filter string) (bool, error) {
	t := c.load()
	if t == nil {
		return false, nil
	}
	return t.hasReadRule(client, group, filter)
}

func (t *table) hasReadRule(c *Client, group, filter string) (_ bool, undecided error) {
	for _, source := range t.readRuleSources {
		rules, err := source.ReadRules()
		if rules != nil && rules.AllowsSome(c, group, filter) {
			return true, nil
		}
		if err != nil {
			undecided = err
		}
	}
	return false, undecided
}

// IsReadDenied reports whether a current deny rule forbids the client to read a topic.
func (c *Chain) IsReadDenied(client *Client, group, name string) bool {
	t := c.load()
	return t != nil && isReadDenied(t.denySources, client, group, name)
}

// HasDeliveryCheckers reports whether each message needs a call of MayDeliver.
func (c *Chain) HasDeliveryCheckers() bool {
	t := c.load()
	return t != nil && len(t.deliveryCheckers) > 0
}

// MayDeliver reports whether every DeliveryChecker allows a message. A panic withholds it. The caller must hold no lock.
func (c *Chain) MayDeliver(ctx context.Context, client *Client, group, name string) bool {
	t := c.load()
	if t == nil {
		return false
	}
	for _, s := range t.deliveryCheckers {
		isAllowed, _ := guard(c, s, PointOnDeliver, func(h DeliveryChecker) (bool, Result) {
			return h.MayDeliver(ctx, client, group, name), Pass()
		})
		if !isAllowed {
			return false
		}
	}
	return true
}

// addDeliveryChecks completes a table whose authOnSubscribe is set.
func (t *table) addDeliveryChecks(authz []*plugin) {
	for _, s := range t.authOnSubscribe {
		if source, ok := s.call.(ReadRuleSource); ok {
			t.readRuleSources = append(t.readRuleSources, source)
		}
	}
	for _, p := range authz {
		if checker, ok := p.value.(DeliveryChecker); ok {
			t.deliveryCheckers = append(t.deliveryCheckers, subscriber[DeliveryChecker]{p, checker})
		}
	}
}

// maxReadable limits the filters that are kept for one wide filter. With more rules, a lookup in their tree is faster.
const maxReadable = 8

// WideFilter is a filter of one client, of which the rules may allow only some topics.
type WideFilter struct {
	Filter string
	known  atomic.Pointer[narrowing]
}

// narrowing is what one version of all read rules means for a WideFilter.
type narrowing struct {
	// rules has an element for each ReadRuleSource of the chain.
	rules []ReadRules
	// readable is incomplete if it is longer than maxReadable.
	readable []readableFilter
	// allowsSome says that a rule allows a topic of the filter.
	allowsSome bool
}

// readableFilter has the text before its first wildcard, with which most topics are ruled out at once.
type readableFilter struct{ filter, prefix string }

func newReadableFilter(filter string) readableFilter {
	prefix := filter[:strings.IndexAny(filter+"#", "+#")]
	return readableFilter{filter, strings.TrimSuffix(prefix, "/")}
}

// Withholds reports whether the current rules let the client read some topic of a filter, but certainly not this one.
func (c *Chain) Withholds(client *Client, f *WideFilter, name string) bool {
	t := c.load()
	if t == nil || strings.HasPrefix(name, "$") {
		return false
	}
	n := f.known.Load()
	if n == nil || !slices.EqualFunc(t.readRuleSources, n.rules, hasRules) {
		n = narrowFilter(t.readRuleSources, client, f.Filter)
		f.known.Store(n)
	}
	return n != nil && n.allowsSome && !n.allows(client, name)
}

func hasRules(source ReadRuleSource, want ReadRules) bool {
	rules, err := source.ReadRules()
	return err == nil && rules == want
}

// narrowFilter returns nil if a plugin does not have its rules yet.
func narrowFilter(sources []ReadRuleSource, client *Client, filter string) *narrowing {
	n := &narrowing{}
	for _, source := range sources {
		rules, err := source.ReadRules()
		if err != nil {
			return nil
		}
		n.rules = append(n.rules, rules)
		if rules == nil {
			continue
		}
		n.allowsSome = n.allowsSome || rules.AllowsSome(client, "", filter)
		for readable := range rules.ListReadable(client) {
			if len(n.readable) > maxReadable {
				break
			}
			n.readable = append(n.readable, newReadableFilter(readable))
		}
	}
	return n
}

func (n *narrowing) allows(client *Client, name string) bool {
	if len(n.readable) > maxReadable {
		return slices.ContainsFunc(n.rules, func(r ReadRules) bool { return r != nil && r.AllowsSome(client, "", name) })
	}
	return slices.ContainsFunc(n.readable, func(r readableFilter) bool { return strings.HasPrefix(name, r.prefix) && topic.Match(r.filter, name) })
}
