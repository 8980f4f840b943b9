package account

import "strings"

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
