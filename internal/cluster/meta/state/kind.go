package state

import (
	"cmp"
	"fmt"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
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
