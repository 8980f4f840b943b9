package authfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file matches deny lines. They match all that an allowing line with the same filter matches. In addition their
// placeholders match names that contain "/" or begin with "$", so that a client cannot evade them by its choice of a name.

// DenyRules implements hook.DenySource.
func (a *ACL) DenyRules() hook.DenyRules {
	if r := a.file.good.Load(); r != nil && r.hasDenials {
		return r
	}
	return nil
}

// DenyRules returns the deny lines of the matcher.
func (m Matcher) DenyRules() hook.DenyRules { return m.rules }

// AppliesTo implements hook.DenyRules.
func (r *rules) AppliesTo(c *hook.Client) bool {
	return r.all[accessDenyRead] != nil || r.byUser[accessDenyRead][c.Username] != nil
}

// DeniesRead implements hook.DenyRules.
func (r *rules) DeniesRead(c *hook.Client, group, filter string) bool {
	return r.all[accessDenyRead].deniesInGroup(c, group, filter) || r.byUser[accessDenyRead][c.Username].deniesInGroup(c, group, filter)
}

// DeniesWrite implements hook.DenyRules.
func (r *rules) DeniesWrite(c *hook.Client, name string) bool {
	return r.all[accessDenyWrite].denies(c, name) || r.byUser[accessDenyWrite][c.Username].denies(c, name)
}

// deniesInGroup also looks at the lines that begin with "$share/", unless group is empty.
func (n *node) deniesInGroup(c *hook.Client, group, filter string) bool {
	return n.denies(c, filter) || group != "" && n.share() != nil && n.share().denies(c, group+"/"+filter)
}

// denies is covers for deny lines.
func (n *node) denies(c *hook.Client, filter string) bool {
	if n == nil {
		return false
	}
	level, _, _ := strings.Cut(filter, "/")
	if n.hash || level == "#" {
		return n.hash
	}
	return n.plus.deniesAfter(c, filter, level) || n.levels[level].deniesAfter(c, filter, level) ||
		n.client.deniesAfter(c, filter, c.ID.ClientID) || n.mount.deniesAfter(c, filter, c.ID.Mountpoint) ||
		c.HasUsername && n.user.deniesAfter(c, filter, c.Username)
}

// deniesAfter continues at n if the filter begins with the given levels.
func (n *node) deniesAfter(c *hook.Client, filter, levels string) bool {
	if n == nil {
		return false
	}
	rest, found := strings.CutPrefix(filter, levels)
	if found && rest == "" {
		return n.end || n.hash
	}
	return found && rest[0] == '/' && n.denies(c, rest[1:])
}

// CheckDenyPattern refuses a placeholder that would be literal text. An allowing rule with this mistake allows too little,
// which its author notices. A deny rule would protect nothing.
func CheckDenyPattern(filter string) error {
	for level := range strings.SplitSeq(filter, "/") {
		if len(level) > len("%u") && placeholder.MatchString(level) {
			return fmt.Errorf("in a deny rule a placeholder must be a whole topic level, unlike in %.100q", level)
		}
	}
	return nil
}

// ListDenyLines returns the deny lines of the loaded file that apply to a client.
func (a *ACL) ListDenyLines(c *hook.Client) (lines []ACLLine) {
	if r := a.file.good.Load(); r != nil {
		for _, l := range r.lines {
			if l.Deny && (l.User == "" || l.User == c.Username) {
				lines = append(lines, l)
			}
		}
	}
	return lines
}

// CompareDenied reports whether a deny line forbids writing or, without write, reading all topics of a filter, and whether
// it forbids some. group is empty except for a shared subscription.
func (l *ACLLine) CompareDenied(c *hook.Client, write bool, group, filter string) (all, some bool) {
	switch r := newRules([]ACLLine{*l}); {
	case write:
		all = r.DeniesWrite(c, filter)
		return all, all
	case !l.Read:
		return false, false
	case r.DeniesRead(c, group, filter):
		return true, true
	}
	denied := topic.ExpandQueue(l.Filter)
	if l.IsPattern {
		denied = strings.NewReplacer("%u", c.Username, "%c", c.ID.ClientID, "%m", c.ID.Mountpoint).Replace(denied)
	}
	if group != "" && strings.HasPrefix(denied, sharePrefix) {
		filter = sharePrefix + group + "/" + filter
	}
	return false, (!strings.HasPrefix(denied, "$") || strings.HasPrefix(filter, "$")) && haveCommonTopic(denied, filter)
}

// haveCommonTopic reports whether a topic matches both filters.
func haveCommonTopic(a, b string) bool {
	x, restA, moreA := strings.Cut(a, "/")
	y, restB, moreB := strings.Cut(b, "/")
	switch {
	case x == "#" || y == "#":
		return true
	case x != y && x != "+" && y != "+":
		return false
	case moreA && moreB:
		return haveCommonTopic(restA, restB)
	}
	return moreA == moreB || restA == "#" || restB == "#"
}

// addDifferences marks the deny lines that forbid more here than in mosquitto. That broker looks at topic lines before
// pattern lines, and applies the topic lines before the first user line only to clients without a user name.
func addDifferences(lines []ACLLine) {
	const maxChecked = 100 // each check reads all lines
	for i, checked := 0, 0; i < len(lines) && checked < maxChecked; i++ {
		l := &lines[i]
		if !l.Deny || l.User != "" || l.Read != l.Write { // mosquitto cannot deny only one operation
			continue
		}
		checked++
		denied := l.Filter
		difference := "in mosquitto, a topic line before the first user line applies only to clients without a user name"
		isAllowedInMosquitto := func(o ACLLine) bool { return o.User != "" || o.IsPattern }
		if l.IsPattern {
			denied = placeholder.ReplaceAllString(l.Filter, "+")
			difference = "in mosquitto, a topic line overrides a pattern line"
			isAllowedInMosquitto = func(o ACLLine) bool { return !o.IsPattern }
		}
		j := slices.IndexFunc(lines, func(o ACLLine) bool { return !o.Deny && isAllowedInMosquitto(o) && haveCommonTopic(denied, o.Filter) })
		if j >= 0 {
			l.Difference = fmt.Sprintf("this deny line overrides line %d; %s", lines[j].Number, difference)
		}
	}
}
