package state

import (
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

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
