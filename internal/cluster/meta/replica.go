package meta

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// WasCreatedWithReplicas reports whether the release that created the cluster had replicas.
func (s *Store) WasCreatedWithReplicas() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().WasCreatedWithReplicas()
}

// WasMember reports whether a node is or has ever been a member of this cluster.
func (s *Store) WasMember(id message.NodeID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, ok := s.activeState().Origin(id)
	return ok
}

// Replica returns where the second copy of a node's message store is.
func (s *Store) Replica(node message.NodeID) (state.Replica, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Replica(node)
}

// Replicas returns the records of all replicas, including those of removed nodes.
func (s *Store) Replicas() []state.Replica {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Replicas()
}

// PutReplica replaces the record of this node. It needs a quorum.
func (s *Store) PutReplica(ctx context.Context, r state.Replica) error {
	r.FetchedJobs = "" // the state machine keeps them
	_, err := s.propose(ctx, &metapb.PutReplica{Replica: state.ReplicaToPB(r)}, Options{})
	return err
}

// FenceReplica records r.Fenced. It needs a quorum, and fails with state.ErrSuperseded if the replica is no longer current.
func (s *Store) FenceReplica(ctx context.Context, r state.Replica) error {
	_, err := s.propose(ctx, &metapb.FenceReplica{Node: uint64(r.Node), Log: r.Log, Position: r.Fenced}, Options{})
	return err
}

// AddSource makes a node a source of a session, if state.View.LacksTenure is true. It needs a quorum.
func (s *Store) AddSource(ctx context.Context, id message.SessionID, node message.NodeID, e message.Epoch) error {
	_, err := s.propose(ctx, &metapb.AddSource{Mountpoint: id.Mountpoint, Client: id.ClientID, Node: uint64(node), Epoch: state.EpochToPB(e)}, Options{})
	return err
}

// DropReplica deletes a record, unless its node has begun another log.
func (s *Store) DropReplica(ctx context.Context, r state.Replica) error {
	_, err := s.propose(ctx, &metapb.DropReplica{Node: uint64(r.Node), Log: r.Log}, Options{})
	return err
}

// ReturnReplica passes a record back to its former holder, because the present one has not received the replica.
func (s *Store) ReturnReplica(ctx context.Context, r state.Replica) error {
	_, err := s.propose(ctx, &metapb.DropReplica{Node: uint64(r.Node), Log: r.Log, EmptyHolder: uint64(r.Holder)}, Options{})
	return err
}

// CopySource records that the messages of a source, up to its tenure with the given epoch, were fetched from its replica.
func (s *Store) CopySource(ctx context.Context, id message.SessionID, tenure message.Epoch, q state.CopiedQueue) error {
	_, err := s.propose(ctx, state.NewCopySource(id, tenure, q), Options{WithoutQuorum: true})
	return err
}

// IsMovingReplica reports whether the replica of another member is moving to its next holder.
func (s *Store) IsMovingReplica() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().IsMovingReplica(s.self())
}
