package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// Kind is a kind of object that operators store in the cluster. Backups, joins and the question whether a node is unused
// know the kinds only through Kinds.
type Kind struct {
	// Name is the noun for one object, in texts for operators.
	Name string
	// HoldsJobs says that jobs would be lost without the object. All other kinds can decide who has access.
	HoldsJobs bool
	// Objects returns the objects of a view, in order.
	Objects func(*View) iter.Seq[Object]
	// Add makes a command store the Value of an object.
	Add func(*metapb.Provision, proto.Message)
}

// Object is one object of a Kind.
type Object struct {
	// Key is unique within the kind.
	Key string
	// Label follows the name of the kind in texts, and has no secret. It is empty for a record that the broker keeps for itself.
	Label string
	Value proto.Message
	// changedAt is the time of the last change's Stamp, or 0 if the kind does not record it.
	changedAt uint64
}

// Kinds returns all kinds, in the order in which a backup has them.
func Kinds() []Kind {
	return []Kind{
		{Name: "setting", Objects: listSettings, Add: appendTo(func(p *metapb.Provision) *[]*metapb.Setting {
			p.Settings = cmp.Or(p.Settings, &metapb.ChangeSettings{})
			return &p.Settings.Set
		})},
		{Name: "user", Objects: listUsers, Add: appendTo(func(p *metapb.Provision) *[]*metapb.Account { return &p.PutAccounts })},
		{Name: "ACL rule", Objects: listRules, Add: appendTo(func(p *metapb.Provision) *[]*metapb.Rule { return &p.Rules })},
		{Name: "ban", Objects: listBans, Add: appendTo(func(p *metapb.Provision) *[]*metapb.Ban { return &p.PutBans })},
		{
			Name: "declared group", HoldsJobs: true, // a sink is a declared group with a target
			Objects: listGroups, Add: appendTo(func(p *metapb.Provision) *[]*metapb.Group { return &p.PutGroups }),
		},
		{Name: "API key", Objects: listKeys, Add: appendTo(func(p *metapb.Provision) *[]*metapb.Key { return &p.PutKeys })},
		{Name: "owner", Objects: listOwners, Add: appendTo(func(p *metapb.Provision) *[]*metapb.Ownership { return &p.PutOwners })}, // after their entries
	}
}

func appendTo[T proto.Message](field func(*metapb.Provision) *[]T) func(*metapb.Provision, proto.Message) {
	return func(p *metapb.Provision, value proto.Message) {
		list := field(p)
		*list = append(*list, value.(T))
	}
}

func listSettings(v *View) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		v.settings.Scan(func(key, value string) bool {
			return yield(Object{Key: key, Label: key, Value: &metapb.Setting{Key: key, Value: value}})
		})
	}
}

func listUsers(v *View) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for u := range v.accounts.Users("") {
			if !yield(Object{Key: u.Name, Label: u.Name, Value: AccountToPB(u)}) {
				return
			}
		}
	}
}

func listRules(v *View) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for r := range v.accounts.Rules("") {
			if !yield(Object{Key: r.Key(), Label: "for " + cmp.Or(r.User, "all clients") + " on " + r.Topic, Value: RuleToPB(r)}) {
				return
			}
		}
	}
}

func listBans(v *View) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for key, b := range v.bans.Scan {
			if !yield(Object{Key: key, Label: "of " + b.Target.String(), Value: BanToPB(b)}) {
				return
			}
		}
	}
}

func listGroups(v *View) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		v.declared.Scan(func(key string, d declared) bool {
			o := Object{Key: key, Label: d.group.Key.String(), Value: DeclarationToPB(d.group), changedAt: d.stamp.Time}
			if d.group.IsSink() {
				o.Label += " (a sink)"
			}
			return yield(o)
		})
	}
}

func listKeys(v *View) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		v.keys.Scan(func(key string, stored *Key) bool {
			o, k := Object{Key: key, Value: stored}, apikey.Key{Scope: stored.GetScope()}
			copy(k.Hash[:], stored.GetHash())
			if !k.IsLogout() {
				o.Label = k.ID() + " (" + k.Scope + ")"
			}
			return yield(o)
		})
	}
}

// CountObjects returns the number of objects that operators have stored.
func (v *View) CountObjects() (n uint64) {
	for _, k := range Kinds() {
		for o := range k.Objects(v) {
			if o.Label != "" {
				n++
			}
		}
	}
	return n
}

// maxNamed is how many objects of each kind NameObjects lists.
const maxNamed = 100

// NameObjects names the objects for operators.
func (v *View) NameObjects() (names []string) {
	for _, k := range Kinds() {
		n := 0
		for o := range k.Objects(v) {
			if o.Label == "" {
				continue
			}
			n++
			if n <= maxNamed {
				names = append(names, k.Name+" "+o.Label)
			}
		}
		if n > maxNamed {
			names = append(names, fmt.Sprintf("further %ss (%d)", k.Name, n-maxNamed))
		}
	}
	return names
}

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

// The next functions decide what becomes of the objects of a node that joins a cluster.

// ErrObjectsChanged is the result of an import that was planned for another number of objects than the cluster has.
var ErrObjectsChanged = errors.New("another request changed the objects of the cluster concurrently")

// ViewOf returns a view that has only the objects of a command.
func ViewOf(p *metapb.Provision) *View {
	s := New(nil)
	s.storeObjects(NewCommand(p), p)
	s.putOwners(p)
	return &s.View
}

// selectObjects returns a command that stores the objects for which keep is true. It passes keep the Value of the object with
// the same key in other, or nil.
func (v *View) selectObjects(other *View, keep func(k Kind, o Object, theirs proto.Message) bool) *metapb.Provision {
	p := &metapb.Provision{}
	for _, k := range Kinds() {
		theirs := map[string]proto.Message{}
		for o := range k.Objects(other) {
			theirs[o.Key] = o.Value
		}
		for o := range k.Objects(v) {
			if keep(k, o, theirs[o.Key]) {
				k.Add(p, o.Value)
			}
		}
	}
	return p
}

// AllObjects returns a command that stores all objects of the view.
func (v *View) AllObjects() *metapb.Provision {
	return v.selectObjects(&New(nil).View, func(Kind, Object, proto.Message) bool { return true })
}

// OfferTo returns the objects that a node with the view v offers to the cluster that it joins. A node that returns to its own
// cluster offers only the groups that it has changed since they parted. The cluster may have deleted the rest on purpose.
func (v *View) OfferTo(cluster *View) *metapb.Provision {
	if v.cluster != cluster.cluster {
		return v.AllObjects()
	}
	partedAt := cluster.FindParting(v).GetStamp()
	return v.selectObjects(cluster, func(k Kind, o Object, _ proto.Message) bool { return k.HoldsJobs && o.changedAt > partedAt })
}

// PlanImport returns the part of an offer that a cluster with the view v accepts. A cluster without objects accepts all. Any
// other accepts only the groups that it lacks, so that their jobs survive and the node brings in no access.
func (v *View) PlanImport(offer *View) *metapb.Provision {
	isEmpty := v.CountObjects() == 0
	p := offer.selectObjects(v, func(k Kind, o Object, own proto.Message) bool {
		if own != nil {
			return revivesGroup(o.Value, own)
		}
		return isEmpty || k.HoldsJobs
	})
	own := v.Declarations()
	for _, g := range p.GetPutGroups() {
		hasSameName := func(d *groupinfo.Declaration) bool {
			return d.IsSink() && d.Mountpoint == g.GetMountpoint() && d.Name == g.GetName()
		}
		if slices.ContainsFunc(own, hasSameName) { // commands select a sink by its name; a plain group keeps the jobs
			g.Sink = nil
		}
	}
	return p
}

// revivesGroup reports whether a node still uses a group that the cluster has pruned, and which would take no further jobs.
func revivesGroup(offered, own proto.Message) bool {
	pruned, _ := own.(*metapb.Group)
	return pruned.GetRetired() && pruned.GetNewFilter() == "" && !offered.(*metapb.Group).GetRetired()
}

// FindMissingIn returns a view with the objects of v that other lacks, or has with other values.
func (v *View) FindMissingIn(other *View) *View {
	return ViewOf(v.selectObjects(other, func(_ Kind, o Object, theirs proto.Message) bool { return !proto.Equal(o.Value, theirs) }))
}
