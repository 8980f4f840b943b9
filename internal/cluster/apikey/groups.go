package apikey

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Worker is the role of a key that may only handle the jobs of its groups and of its topics. It is a role of its own, and not a
// limit on another one, so that code which does not know the groups grants nothing.
const Worker = "worker"

// NormalizeLimits returns the values of Key.Groups and Key.Topics for a key with this role, or ErrInvalid. The groups need not exist yet.
func NormalizeLimits(role string, groups, topics []string) (_, _ []string, err error) {
	switch {
	case role != Worker && len(groups) > 0:
		return nil, nil, fmt.Errorf("%w groups: only a key with the role %s can be limited to groups; give it that role", ErrInvalid, Worker)
	case role != Worker && len(topics) > 0:
		return nil, nil, fmt.Errorf("%w topics: only a key with the role %s can be limited to topics; give it that role", ErrInvalid, Worker)
	case role == Worker && len(groups)+len(topics) == 0:
		return nil, nil, fmt.Errorf("%w groups: a key with the role %s needs the name of at least one group, or a topic", ErrInvalid, Worker)
	}
	for _, filter := range topics {
		if topic.ValidateFilter(filter, 0) != nil || strings.HasPrefix(filter, "$") || !slices.Equal(textfile.SplitList(filter), []string{filter}) {
			return nil, nil, fmt.Errorf("%w topics: %.80q is not one topic filter such as jobs/#; it cannot begin with $ or have a comma", ErrInvalid, filter)
		}
	}
	groups, err = normalizeGroups(groups)
	return groups, slices.Compact(slices.Sorted(slices.Values(topics))), err
}

func normalizeGroups(names []string) ([]string, error) {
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

// MayPublish reports whether one of the key's topics matches a name.
func (k Key) MayPublish(name string) bool {
	return slices.ContainsFunc(k.Topics, func(filter string) bool { return topic.Match(filter, name) })
}

func containsAll(list, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(element string) bool { return !slices.Contains(list, element) })
}

// checkSameRights returns ErrExists unless a stored key has the same role and groups as a requested one.
func checkSameRights(stored, requested Key) error {
	switch {
	case stored.Role != requested.Role:
		return ErrExists
	case !slices.Equal(stored.Groups, requested.Groups):
		return fmt.Errorf("%w or other groups; to change its groups, use: mqadmin apply", ErrExists)
	case !slices.Equal(stored.Topics, requested.Topics):
		return fmt.Errorf("%w or other topics; to change its topics, use: mqadmin apply", ErrExists)
	}
	return nil
}
