package meta

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// CheckUniqueName returns an error if another member already has the new name or address of this node. A
// copied configuration file causes that, and a command for one of the two nodes could reach the other.
func (s *Store) CheckUniqueName() error { return s.checkUniqueName(s.View()) }

// checkUniqueName is CheckUniqueName for one view.
func (s *Store) checkUniqueName(st *state.View) error {
	own, ok := st.Member(s.self())
	if !ok {
		return nil
	}
	for _, m := range st.Members() {
		switch {
		case m.ID == s.self():
		case m.Name == s.cfg.Name && own.Name != s.cfg.Name:
			return fmt.Errorf("nodename = %s is the name of another member of this node's cluster (id %s at %s): set nodename to "+
				"a unique name, or restore this node's previous name to keep its identity in the cluster (%w)", m.Name, m.ID, m.Address, ErrNameTaken)
		case m.Address == s.cfg.Address && own.Address != s.cfg.Address && !s.cfg.MaySwapAddresses:
			return fmt.Errorf("this node's cluster address %s is already used by the member %s: set listener.vmq.clustering or "+
				"cluster.announced_address to a unique address. If the two nodes have swapped addresses, set cluster.seeds. "+
				"If this node replaces the other node, remove the other node first: mqadmin cluster leave node=%s (%w)",
				m.Address, m.Name, m.Name, ErrAddressTaken)
		}
	}
	return nil
}
