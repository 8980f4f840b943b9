package rights

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

const sharePrefix = "$share/"

// names are the values of %m, %c and %u. They are compared with whole levels and never inserted
// into a pattern, so a client with the id "#" has no further rights.
type names struct {
	mountpoint, client, user string
	hasUser                  bool
}

// groupDepth is the depth of the group of a shared subscription. The topic begins at depth 0.
const groupDepth = -1

// isLevel reports whether a level of a pattern stands for a level of a topic. Clients choose their
// names, so no name stands for a first level such as $SYS.
func (n *names) isLevel(pattern, level string, depth int) bool {
	if depth == 0 && strings.HasPrefix(level, "$") {
		return pattern == level
	}
	switch pattern {
	case "%m":
		return level == n.mountpoint
	case "%c":
		return level == n.client
	case "%u":
		return n.hasUser && level == n.user
	}
	return pattern == level
}

// covers reports whether a pattern matches a topic, or every topic that a filter can
// match. "+" and "#" stand for levels that begin with "$", too.
func (n *names) covers(pattern, filter string) bool { return n.coversFrom(pattern, filter, 0) }

// coversFrom is covers for a pattern and a filter whose first level is at depth.
func (n *names) coversFrom(pattern, filter string, depth int) bool {
	for more := true; ; depth++ {
		p, restOfPattern, morePattern := strings.Cut(pattern, "/")
		if p == "#" { // also the level above: "a/#" covers "a"
			return true
		}
		if !more {
			return false
		}
		var level string
		level, filter, more = strings.Cut(filter, "/")
		// Client ids with wildcards do not connect, but user names may have them.
		if level == "#" || level == "+" && p != "+" || p != "+" && !n.isLevel(p, level, depth) {
			return false
		}
		if !morePattern {
			return !more
		}
		pattern = restOfPattern
	}
}

// coversFilter is covers for a subscription. Of a shared subscription the inner filter is compared,
// unless the pattern is for shared ones.
func (n *names) coversFilter(pattern, filter string) bool {
	inner, shared := strings.CutPrefix(filter, sharePrefix)
	if !shared {
		return n.covers(pattern, filter)
	}
	if p, ok := strings.CutPrefix(topic.ExpandQueue(pattern), sharePrefix); ok {
		return n.coversFrom(p, inner, groupDepth)
	}
	_, inner, ok := strings.Cut(inner, "/")
	return ok && n.covers(pattern, inner)
}
