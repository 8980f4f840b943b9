package hook

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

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
