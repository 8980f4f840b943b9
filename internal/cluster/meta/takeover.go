package meta

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// NodeDownHere is NodeDown for a node without a quorum. It applies to the view of this node, until the netsplit ends.
func (s *Store) NodeDownHere(ctx context.Context, node message.NodeID, incarnation uint32) (index uint64, err error) {
	return s.proposeChange(ctx, &metapb.NodeDown{Node: uint64(node), Incarnation: incarnation}, Options{WithoutQuorum: true})
}

// LastCommitted returns the index of the committed state, which may be ahead of the provisional view.
func (s *Store) LastCommitted() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.raftNode == nil {
		return 0
	}
	return s.raftNode.state.Index()
}

// AwaitObserved returns when the observer has seen every change that a read has returned before the call.
func (s *Store) AwaitObserved() {
	s.applyMu.Lock()
	defer s.applyMu.Unlock()
}
