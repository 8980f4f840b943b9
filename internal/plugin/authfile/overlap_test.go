package authfile

import (
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// listPaths returns all paths of up to depth levels. Only the last level can be "#".
func listPaths(depth int, levels ...string) (paths []string) {
	for _, level := range levels {
		paths = append(paths, level)
		if depth > 1 && level != "#" {
			for _, rest := range listPaths(depth-1, levels...) {
				paths = append(paths, level+"/"+rest)
			}
		}
	}
	return paths
}

// A line overlaps a filter exactly if it allows a topic that the filter matches.
func TestOverlapAgreesWithSingleTopics(t *testing.T) {
	c := &hook.Client{ID: message.SessionID{ClientID: "$s"}, Username: "u", HasUsername: true}
	names := listPaths(3, "a", "u", "$s", "x")
	for _, line := range listPaths(2, "a", "$s", "%u", "%c", "+", "#") {
		for _, prefix := range []string{"", "$share/g/"} {
			m := NewMatcher([]ACLLine{{Filter: prefix + line, Read: true, IsPattern: true}})
			for _, filter := range listPaths(3, "a", "u", "$s", "+", "#") {
				want := false
				for _, name := range names {
					want = want || topic.Match(filter, name) && m.Allows(c, false, "$share/g/"+name)
				}
				if got := m.AllowsSome(c, "g", filter); got != want {
					t.Errorf("line %s%s, filter %s: %v, want %v", prefix, line, filter, got, want)
				}
				if isNarrower := want && !m.Allows(c, false, "$share/g/"+filter); m.HasNarrowerLine(c, "g", filter) != isNarrower {
					t.Errorf("line %s%s, filter %s: narrower should be %v", prefix, line, filter, isNarrower)
				}
				isForGroup := prefix != "" && !strings.HasPrefix(filter, "$share")
				if isForGroup && (m.AllowsSome(c, "", filter) || m.AllowsSome(c, "other", filter)) {
					t.Errorf("line %s%s allows %s outside of its group", prefix, line, filter)
				}
			}
		}
	}
}

func TestReadableFiltersAgreeWithSingleTopics(t *testing.T) {
	lines := listPaths(2, "a", "", "$s", "%u", "%c", "%m", "+", "#")
	for _, user := range []string{"u", "+", "a/u", "$s"} {
		c := &hook.Client{ID: message.SessionID{ClientID: "x"}, Username: user, HasUsername: true}
		for i, line := range lines {
			own := lines[i*7%len(lines)]
			m := NewMatcher([]ACLLine{{Filter: line, Read: true, IsPattern: true}, {Filter: own, User: user, Read: true, IsPattern: true}})
			filters := slices.Collect(m.ListReadable(c))
			for _, name := range listPaths(3, "a", "", "u", "$s", "x") {
				isListed := slices.ContainsFunc(filters, func(f string) bool { return topic.Match(f, name) })
				if name != "" && name[0] != '$' && isListed != m.AllowsSome(c, "", name) {
					t.Errorf("lines %q and %q of user %q give the filters %q, which are wrong about %q", line, own, user, filters, name)
				}
			}
		}
	}
}
