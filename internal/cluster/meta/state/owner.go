package state

import (
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// An entry can belong to the owner of a manifest, so that several teams can prune without deleting each other's entries.
// The ownership ends with the entry.

// ErrOtherManifest is the result of a manifest that was planned before the cluster applied another one.
var ErrOtherManifest = errors.New("another manifest was applied concurrently")

// Entry identifies an object that a manifest can list. It consists of a letter for the kind, followed by the key. Snapshots contain
// it, so the letters must not change.
type Entry string

// UserEntry returns the Entry of a user.
func UserEntry(name string) Entry { return Entry("u" + name) }

// RuleEntry returns the Entry of an ACL rule.
func RuleEntry(r account.Rule) Entry { return Entry("r" + r.Key()) }

// BanEntry returns the Entry of a ban.
func BanEntry(t ban.Target) Entry { return Entry("b" + t.Key()) }

// KeyEntry returns the Entry of an API key.
func KeyEntry(hash []byte, scope string) Entry { return Entry("k" + keyOf(hash, scope)) }

// SettingEntry returns the Entry of a setting.
func SettingEntry(key string) Entry { return Entry("s" + key) }

// GroupEntry returns the Entry of a declared group or a sink.
func GroupEntry(k groupinfo.Key) Entry { return Entry("g" + declarationKey(k)) }

// Owner returns the owner of an entry, or "".
func (v *View) Owner(e Entry) string {
	owner, _ := v.owners.Get(e)
	return owner
}

// ListOwners returns the owners that have an entry, in order.
func (v *View) ListOwners() []string {
	return slices.Compact(slices.Sorted(slices.Values(v.owners.Values())))
}

// CountManifests returns the value for the condition of a manifest that is planned with this view.
func (v *View) CountManifests() uint64 { return v.manifests }

// putOwners ignores an entry that does not exist, because a later one of that name must not inherit the owner.
func (s *State) putOwners(p *metapb.Provision) {
	for _, o := range p.GetPutOwners() {
		if e := Entry(o.GetEntry()); o.GetOwner() != "" && s.hasEntry(e) {
			s.owners.Set(e, o.GetOwner())
		} else {
			s.owners.Delete(e)
		}
	}
}

func (v *View) hasEntry(e Entry) (exists bool) {
	if e == "" {
		return false
	}
	switch key := string(e[1:]); e[0] {
	case 'u':
		exists = v.accounts.Hash(key) != ""
	case 'r':
		user, filter, _ := strings.Cut(key, "\x00")
		exists = v.accounts.Access(user, filter) != 0
	case 'b':
		_, exists = v.bans.Get(key)
	case 'k':
		_, exists = v.keys.Get(key)
	case 's':
		_, exists = v.settings.Get(key)
	case 'g':
		d, _ := v.declared.Get(key)
		exists = d.group.IsActive()
	}
	return exists
}

// retireOwner ends the ownership of a retired group. If its topic has changed, the new declaration gets the owner.
func (s *State) retireOwner(d *groupinfo.Declaration) {
	owner, had := s.owners.Delete(GroupEntry(d.Key))
	if successor, ok := d.Successor(); ok && had {
		s.owners.Set(GroupEntry(successor), owner)
	}
}

func listOwners(v *View) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		v.owners.Scan(func(e Entry, owner string) bool {
			return yield(Object{Key: string(e), Value: &metapb.Ownership{Entry: []byte(e), Owner: owner}})
		})
	}
}
