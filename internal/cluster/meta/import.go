package meta

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// PlanImport returns the part of a joining node's objects that the cluster would accept now.
func (s *Store) PlanImport(offer *state.View) (*metapb.Provision, error) {
	v := s.committed()
	p := v.PlanImport(offer)
	if proto.Size(p) == 0 {
		return p, nil
	}
	if v.Supports(feature.ConditionalImports) { // otherwise two nodes that join at once may both find the cluster empty
		p.IfObjects = new(v.CountObjects())
	}
	return p, v.Require(state.FeatureOfProvision(p))
}

// ImportObjects stores the objects of a joining node that the cluster accepts, in one step. It returns them, and an index at which
// the cluster has them. A repeated call changes nothing.
func (s *Store) ImportObjects(ctx context.Context, offer *state.View) (added *metapb.Provision, index uint64, err error) {
	for {
		added, err = s.PlanImport(offer)
		if err != nil || proto.Size(added) == 0 {
			return added, s.committed().Index(), err
		}
		res, err := s.propose(ctx, added, Options{})
		isUnknown := err == nil && len(res.Existed) == 0 // the command arrived within a snapshot
		if !isUnknown && !errors.Is(err, state.ErrObjectsChanged) {
			return added, res.Index, err
		}
	}
}
