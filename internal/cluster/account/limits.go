package account

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Access is a set of permissions and denials. The numbers are stored in the metadata.
type Access uint8

// The parts of an Access. A denial applies whatever other rules allow. Combine makes the valid combinations.
const (
	Read      Access = 1
	Write     Access = 2
	ReadWrite        = Read | Write
	// Deny forbids reading and writing. It is never combined with another value.
	Deny Access = 4
	// DenyRead forbids only reading, and may be combined with Write.
	DenyRead Access = 8
	// DenyWrite forbids only writing, and may be combined with Read.
	DenyWrite Access = 16
)

// NewAccess returns the set of the given permissions.
func NewAccess(read, write bool) (a Access) {
	if read {
		a |= Read
	}
	if write {
		a |= Write
	}
	return a
}

// Combine returns the access that allows and denies these subsets of ReadWrite. The denial of an operation wins.
func Combine(allowed, denied Access) Access {
	switch denied {
	case ReadWrite:
		return Deny
	case Read:
		return DenyRead | allowed&Write
	case Write:
		return DenyWrite | allowed&Read
	default:
		return allowed
	}
}

// Allowed returns the subset of ReadWrite that a grants.
func (a Access) Allowed() Access { return a & ReadWrite }

// Denied returns the subset of ReadWrite that a forbids.
func (a Access) Denied() Access { return NewAccess(a&(Deny|DenyRead) != 0, a&(Deny|DenyWrite) != 0) }

// DeniesOneWay reports whether a forbids exactly one of reading and writing.
func (a Access) DeniesOneWay() bool { return a&(DenyRead|DenyWrite) != 0 }

// String returns the text that commands and manifests use.
func (a Access) String() string {
	switch a {
	case Read:
		return "read"
	case Write:
		return "write"
	case ReadWrite:
		return "readwrite"
	case Deny:
		return "deny"
	case DenyRead:
		return "deny-read"
	case DenyWrite:
		return "deny-write"
	case Read | DenyWrite:
		return "read,deny-write"
	case Write | DenyRead:
		return "write,deny-read"
	}
	return "none"
}

// ParseAccess is the inverse of String, for any letter case.
func ParseAccess(text string) (Access, bool) {
	for _, a := range []Access{Read, Write, ReadWrite, Deny, DenyRead, DenyWrite, Read | DenyWrite, Write | DenyRead} {
		if strings.EqualFold(text, a.String()) {
			return a, true
		}
	}
	return 0, false
}

// RevokesRead reports whether a client may lose a subscription when a replaces the former access of a rule.
func (a Access) RevokesRead(former Access) bool {
	return former&^a&Read != 0 || a.Denied()&^former.Denied()&Read != 0
}

// IDPattern describes client ids. An asterisk stands for any text, and every other character for itself. The empty pattern
// matches all ids.
type IDPattern string

// NewIDPattern returns the pattern for a text. All ways to match every id give the empty pattern.
func NewIDPattern(text string) IDPattern {
	if strings.Trim(text, "*") == "" {
		return ""
	}
	return IDPattern(text)
}

// Matches reports whether the pattern matches the whole id.
func (p IDPattern) Matches(id string) bool {
	return p == "" || matchParts(strings.Split(string(p), "*"), id)
}

// CommonIDPattern is an IDPattern for all users, in which %u stands for the user name.
type CommonIDPattern string

// Matches reports whether a user may use the id. An asterisk in the name is no wildcard, and without a name %u matches nothing.
func (p CommonIDPattern) Matches(id, user string) bool {
	const placeholder = "%u"
	if user == "" && strings.Contains(string(p), placeholder) {
		return false
	}
	parts := strings.Split(string(p), "*")
	for i, part := range parts {
		parts[i] = strings.ReplaceAll(part, placeholder, user)
	}
	return p == "" || matchParts(parts, id)
}

// matchParts reports whether id consists of the parts, with any text between them.
func matchParts(parts []string, id string) bool {
	last := len(parts) - 1
	if last == 0 {
		return id == parts[0]
	}
	id, found := strings.CutPrefix(id, parts[0])
	for i := 1; found && i < last; i++ {
		_, id, found = strings.Cut(id, parts[i])
	}
	return found && strings.HasSuffix(id, parts[last])
}

// Quota is a positive limit, or one of the constants.
type Quota int32

const (
	// DefaultQuota stands for the setting that applies to all users.
	DefaultQuota Quota = 0
	// Unlimited exempts a user from that setting.
	Unlimited Quota = -1
)

// ParseQuota reads a number, "unlimited" or "default". As in the settings, 0 means no limit.
func ParseQuota(text string) (Quota, error) {
	n, err := strconv.ParseUint(text, 10, 31)
	switch {
	case text == "default":
		return DefaultQuota, nil
	case text == "unlimited", err == nil && n == 0:
		return Unlimited, nil
	case err != nil:
		return 0, fmt.Errorf("expected unlimited, default, or a whole number from 0 to %d", math.MaxInt32)
	}
	return Quota(n), nil
}

// String is empty for DefaultQuota.
func (q Quota) String() string {
	switch q {
	case DefaultQuota:
		return ""
	case Unlimited:
		return "unlimited"
	}
	return strconv.Itoa(int(q))
}

// Resource is something that a Quota limits.
type Resource int

// The resources.
const (
	Connections Resource = iota
	Sessions
	MessageRate
	// NumResources is for loops over all of them.
	NumResources
)

// Key returns the name of the quota in files and in the API.
func (r Resource) Key() string {
	return [NumResources]string{"max_connections", "max_sessions", "max_message_rate"}[r]
}

// Setting returns the key of the setting with the default for all users.
func (r Resource) Setting() string { return "user_quota." + r.Key() }

// Quotas has a Quota for each Resource.
type Quotas [NumResources]Quota

// Quotas returns the quotas that are set for a user.
func (t *Table) Quotas(name string) Quotas {
	q, _ := t.quotas.Get(name)
	return q
}
