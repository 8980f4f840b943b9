package provision

import (
	"cmp"
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// This file keeps a manifest away from the entries of other owners.

// checkOwnerLevel makes the manifest take its turn, so that it neither prunes nor claims an entry whose owner is changing.
func (a *applier) checkOwnerLevel() error {
	if a.view.Level() >= state.LevelV10 {
		a.command.IfManifests = new(a.view.CountManifests())
	} else if a.manifest.Owner != "" {
		return fmt.Errorf("the file names an owner: %w, and run mqadmin cluster finalize", state.ErrOldMember)
	}
	return nil
}

// owns reports whether the manifest may prune an entry.
func (a *applier) owns(e state.Entry) bool { return a.view.Owner(e) == a.manifest.Owner }

// claim gives a listed entry to the owner of the manifest, and lists its difference. act is what the plan does to its values.
func (a *applier) claim(e listedEntry, act action, detail string) error {
	former := a.view.Owner(e.Entry)
	isLeftAlone := a.manifest.Owner == "" && act == actionNone && !a.takesOver // as in an export of the whole cluster
	if a.owns(e.Entry) || isLeftAlone {
		a.list(act, e.kind, e.name, detail)
		return nil
	}
	if former != "" && !a.takesOver {
		return invalidFile(manifestFile, e.line,
			fmt.Sprintf("the %s %.200q belongs to the owner %s; remove it from this file, or add --take-over", e.kind, e.name, former))
	}
	a.command.PutOwners = append(a.command.PutOwners, &metapb.Ownership{Entry: []byte(e.Entry), Owner: a.manifest.Owner})
	switch change := "owner " + cmp.Or(former, "none") + " -> " + cmp.Or(a.manifest.Owner, "none"); act {
	case actionNone:
		e.count.Unchanged--
		act, detail = actionUpdate, change
		a.count(e.count, act)
	case actionUpdate:
		detail += "; " + change
	case actionAdd, actionDelete:
	}
	a.list(act, e.kind, e.name, detail)
	return nil
}

// listedEntry is an entry of the manifest.
type listedEntry struct {
	state.Entry

	kind, name string
	line       int
	count      *pb.ChangeCount // that of its section
}
