package apikey

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// Worker is the role of a key that may only take the jobs of its groups. It is a role of its own, and not a limit on another one, so
// that code which does not know the groups grants nothing.
const Worker = "worker"

// NormalizeGroups returns the value of Key.Groups for a key with this role, or ErrInvalid. The groups need not exist yet.
func NormalizeGroups(role string, names []string) ([]string, error) {
	switch {
	case role != Worker && len(names) > 0:
		return nil, fmt.Errorf("%w groups: only a key with the role %s can be limited to groups; give it that role", ErrInvalid, Worker)
	case role == Worker && len(names) == 0:
		return nil, fmt.Errorf("%w groups: a key with the role %s needs the name of at least one group", ErrInvalid, Worker)
	}
	for _, name := range names {
		if name == "" || strings.ContainsAny(name, "/+#\x00") {
			return nil, fmt.Errorf("%w groups: %.80q is not the name of a group, which cannot be empty or contain /, + or #", ErrInvalid, name)
		}
		if !slices.Equal(textfile.SplitList(name), []string{name}) {
			return nil, fmt.Errorf("%w groups: %.80q has a comma or a space around it; give each name as an element of its own", ErrInvalid, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

func (k Key) hasGroups(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(k.Groups, name) })
}

// checkSameRights returns ErrExists unless a stored key has the same role and groups as a requested one.
func checkSameRights(stored, requested Key) error {
	switch {
	case stored.Role != requested.Role:
		return ErrExists
	case !slices.Equal(stored.Groups, requested.Groups):
		return fmt.Errorf("%w or other groups; to change its groups, use: mqadmin apply", ErrExists)
	}
	return nil
}
