package provision

import (
	"context"
	"errors"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// readView returns the current metadata or, without a quorum, the metadata that this node has.
func (s *Service) readView(ctx context.Context) (v *state.View, hasQuorum bool, err error) {
	if err = s.Meta.Sync(ctx); err != nil && !errors.Is(err, meta.ErrNoQuorum) {
		return nil, false, err
	}
	return s.Meta.View(), err == nil, nil
}

// hasAllCommitted reports whether a view is complete even without a quorum: a cluster of two commits nothing without this node.
func hasAllCommitted(v *state.View) bool { return len(v.Members()) <= 2 }

// checkWithoutQuorum refuses a plan that needs a quorum.
func (p *plan) checkWithoutQuorum() error {
	switch {
	case state.ChangesQuotas(p.command):
		return fmt.Errorf("%w: the quotas of a user cannot be changed until a majority of the nodes is reachable", meta.ErrNoQuorum)
	case !p.view.IsRevocation(p.command):
		return fmt.Errorf("%w: until a majority of the nodes is reachable, access can be revoked but not granted", meta.ErrNoQuorum)
	case !p.report.GetChanged() && !hasAllCommitted(p.view): // "nothing changed" could be wrong
		return meta.ErrNoQuorum
	}
	return nil
}
