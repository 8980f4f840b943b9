package authfile

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// This file finds the read lines that have a topic in common with a filter, for allow_wide_subscriptions.

// HasReadRule implements hook.ReadRuleSource. A file that cannot be used allows nothing.
func (a *ACL) HasReadRule(c *hook.Client, group, filter string) (bool, error) {
	r := a.file.good.Load()
	return r != nil && r.hasOverlap(overlapSearch{client: c}, group, filter), nil
}

// AllowsSome reports whether a line lets the client read a topic, or at least one topic of a filter. group is empty
// except for a shared subscription.
func (m Matcher) AllowsSome(c *hook.Client, group, filter string) bool {
	return m.rules.hasOverlap(overlapSearch{client: c}, group, filter)
}

// HasNarrowerLine reports whether a line lets the client read some topics of a filter, but not all of them.
func (m Matcher) HasNarrowerLine(c *hook.Client, group, filter string) bool {
	return m.rules.hasOverlap(overlapSearch{client: c, mustNarrow: true}, group, filter)
}

func (r *rules) hasOverlap(s overlapSearch, group, filter string) bool {
	if s.searchLines(r.all[accessRead], group, filter) {
		return true
	}
	return s.client.HasUsername && s.searchLines(r.byUser[accessRead][s.client.Username], group, filter)
}

// overlapSearch walks the levels of a filter. For a topic, which has no wildcards, it has the result of node.covers.
type overlapSearch struct {
	client *hook.Client
	// mustNarrow excludes the lines that cover the rest of the filter.
	mustNarrow bool
}

func (s overlapSearch) searchLines(root *node, group, filter string) bool {
	if s.searchLevel(root, filter, 0) {
		return true
	}
	return group != "" && root.share() != nil && s.searchLevel(root.share(), group+"/"+filter, groupDepth)
}

// searchLevel reports whether a line below n overlaps the filter, whose first level is at depth.
func (s overlapSearch) searchLevel(n *node, filter string, depth int) bool {
	if n == nil {
		return false
	}
	if n.hash && !s.mustNarrow {
		return true
	}
	level, _, _ := strings.Cut(filter, "/")
	switch {
	case level == "#":
		includesParent := depth > 0 && n.end
		return includesParent || n.plus != nil || n.hasNamedChild(s.client, depth, func(*node) bool { return true })
	case s.searchBelow(n.plus, filter, depth):
		return true
	case level == "+":
		narrowed := overlapSearch{client: s.client}
		return n.hasNamedChild(s.client, depth, func(child *node) bool { return narrowed.searchBelow(child, filter, depth) })
	case s.searchBelow(n.levels[level], filter, depth):
		return true
	case isReserved(level, depth):
		return false
	}
	c := s.client
	return level == c.ID.ClientID && s.searchBelow(n.client, filter, depth) ||
		c.HasUsername && level == c.Username && s.searchBelow(n.user, filter, depth) ||
		level == c.ID.Mountpoint && s.searchBelow(n.mount, filter, depth)
}

// searchBelow continues at n, which has matched the first level of the filter.
func (s overlapSearch) searchBelow(n *node, filter string, depth int) bool {
	if n == nil {
		return false
	}
	if _, rest, more := strings.Cut(filter, "/"); more {
		return s.searchLevel(n, rest, depth+1)
	}
	return !s.mustNarrow && (n.end || n.hash)
}

// hasNamedChild reports whether isWanted accepts a child of n that is no wildcard, and that a wildcard at depth matches.
func (n *node) hasNamedChild(c *hook.Client, depth int, isWanted func(*node) bool) bool {
	accepts := func(level string, child *node) bool {
		return child != nil && !isReserved(level, depth) && !strings.ContainsAny(level, "/+#") && isWanted(child)
	}
	for level, child := range n.levels {
		if accepts(level, child) {
			return true
		}
	}
	return accepts(c.ID.ClientID, n.client) || c.HasUsername && accepts(c.Username, n.user) || accepts(c.ID.Mountpoint, n.mount)
}

// isReserved reports whether a level is matched neither by a wildcard of a subscription nor by a placeholder.
func isReserved(level string, depth int) bool { return depth == 0 && strings.HasPrefix(level, "$") }

// Matcher returns the loaded lines, and false if no file has been loaded. The result is equal until the file changes.
func (a *ACL) Matcher() (Matcher, bool) {
	r := a.file.good.Load()
	return Matcher{r}, r != nil
}

// Lines returns the lines of the matcher, which the caller must not change.
func (m Matcher) Lines() []ACLLine { return m.rules.lines }
