package authfile

import (
	"iter"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// This file finds the read lines that have a topic in common with a filter, for allow_wide_subscriptions.

// ReadRules implements hook.ReadRuleSource. A file that cannot be used allows nothing.
func (a *ACL) ReadRules() (hook.ReadRules, error) {
	if m, isLoaded := a.Matcher(); isLoaded {
		return m, nil
	}
	return nil, nil
}

// AllowsSome reports whether a line lets the client read a topic, or at least one topic of a filter. group is empty
// except for a shared subscription.
func (m Matcher) AllowsSome(c *hook.Client, group, filter string) bool {
	return m.rules.hasOverlap(overlapSearch{client: c}, group, filter)
}

// ListReadable implements hook.ReadRules.
func (m Matcher) ListReadable(c *hook.Client) iter.Seq[string] {
	return func(yield func(string) bool) {
		if m.rules.forClient(c).all[accessRead].yieldFilters(c, "", yield) && c.HasUsername {
			m.rules.byUser[accessRead][c.Username].yieldFilters(c, "", yield)
		}
	}
}

// yieldFilters yields the lines below n with the client's names for the placeholders. path is empty, or ends with a slash.
func (n *node) yieldFilters(c *hook.Client, path string, yield func(string) bool) bool {
	switch {
	case n == nil:
		return true
	case n.hash:
		return yield(path + "#")
	case n.end && !yield(strings.TrimSuffix(path, "/")):
		return false
	}
	stops := func(level string, child *node) bool { return !child.yieldFilters(c, path+level+"/", yield) }
	return !stops("+", n.plus) && !n.hasNamedChild(c, strings.Count(path, "/"), stops)
}

// HasNarrowerLine reports whether a line lets the client read some topics of a filter, but not all of them.
func (m Matcher) HasNarrowerLine(c *hook.Client, group, filter string) bool {
	return m.rules.hasOverlap(overlapSearch{client: c, mustNarrow: true}, group, filter)
}

func (r *rules) hasOverlap(s overlapSearch, group, filter string) bool {
	if s.searchLines(r.forClient(s.client).all[accessRead], group, filter) {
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
		return includesParent || n.plus != nil || n.hasNamedChild(s.client, depth, func(string, *node) bool { return true })
	case s.searchBelow(n.plus, filter, depth):
		return true
	case level == "+":
		narrowed := overlapSearch{client: s.client}
		return n.hasNamedChild(s.client, depth, func(_ string, child *node) bool { return narrowed.searchBelow(child, filter, depth) })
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

// hasNamedChild reports whether isWanted accepts a child of n that is not a wildcard, and that a wildcard at depth matches.
func (n *node) hasNamedChild(c *hook.Client, depth int, isWanted func(level string, child *node) bool) bool {
	accepts := func(level string, child *node) bool {
		return child != nil && !isReserved(level, depth) && !strings.ContainsAny(level, "/+#") && isWanted(level, child)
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
