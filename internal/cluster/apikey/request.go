package apikey

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// validName allows only ASCII, because nodes send each other the caller's name in gRPC metadata.
var validName = regexp.MustCompile(`^[A-Za-z0-9._@-]{0,64}$`)

// CheckName returns ErrInvalid unless name is empty or a valid name for a key.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("%w name %.80q: use at most 64 ASCII letters, digits and the characters . _ - @", ErrInvalid, name)
	}
	return nil
}

// Label returns the ID of the key, followed by its name if it has one.
func (k Key) Label() string {
	if k.Name == "" {
		return k.ID()
	}
	return k.ID() + " (" + k.Name + ")"
}

// resolveReference returns the hash of the key with that secret, ID or name, in this order of precedence.
// Without a match it treats reference as a secret, because this node may not have the newest keys yet.
func (r *Keyring) resolveReference(reference, scope string) (Hash, error) {
	hash := sha256.Sum256([]byte(reference))
	if _, ok := r.cfg.Store.Key(hash, scope); ok {
		return hash, nil
	}
	var named []string
	for _, k := range r.cfg.Store.Keys() {
		switch {
		case k.Scope != scope:
		case k.ID() == reference:
			return k.Hash, nil
		case k.Name != "" && k.Name == reference:
			hash, named = k.Hash, append(named, k.ID())
		}
	}
	if len(named) > 1 {
		slices.Sort(named)
		return Hash{}, fmt.Errorf("%w key: %d keys have the name %s; use one of their ids: %s", ErrInvalid, len(named), reference, strings.Join(named, ", "))
	}
	return hash, nil
}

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

// Plan is the change that Create would make.
type Plan struct {
	// Key has no hash if its secret would be generated.
	Key                Key
	IsAdded, IsUpdated bool
}

// PlanCreate returns what Create would do, or its error. It changes nothing.
func (r *Keyring) PlanCreate(req Request) (Plan, error) {
	k, err := r.validateRequest(req)
	if err != nil {
		return Plan{}, err
	}
	if req.Secret != "" {
		k.Hash = sha256.Sum256([]byte(req.Secret))
	}
	switch old, exists := r.cfg.Store.Key(k.Hash, k.Scope); {
	case !exists && r.cfg.MaxKeys > 0 && len(r.keys()) >= r.cfg.MaxKeys:
		return Plan{}, ErrFull
	case !exists:
		return Plan{Key: k, IsAdded: true}, nil
	case checkSameRights(old, k) != nil:
		return Plan{}, checkSameRights(old, k)
	default:
		k.Name = cmp.Or(k.Name, old.Name)
		return Plan{Key: k, IsUpdated: old.Expires.UnixMilli() != k.Expires.UnixMilli() || old.Name != k.Name}, nil
	}
}

// PlanDelete returns the key that Delete would delete, or its error. It changes nothing.
func (r *Keyring) PlanDelete(reference, scope string) (Key, error) {
	scope = cmp.Or(scope, Management)
	hash, err := r.resolveReference(reference, scope)
	if err != nil {
		return Key{}, err
	}
	for _, k := range r.keys() {
		if k.Scope == scope && k.Hash == hash {
			return k, nil
		}
	}
	return Key{}, ErrUnknown
}
