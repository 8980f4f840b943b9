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

// ReserveStop reserves the right to stop for this node, unless another member has it. HoldsStop tells the outcome.
// It needs a quorum.
func (s *Store) ReserveStop(ctx context.Context) error {
	index, err := s.proposeChange(ctx, &metapb.ReserveStop{}, Options{})
	if err != nil {
		return err
	}
	return s.WaitVisible(ctx, index)
}

// ReleaseStop ends the reservation of this node, if it has one. It needs a quorum.
func (s *Store) ReleaseStop(ctx context.Context) error {
	_, err := s.propose(ctx, &metapb.ReserveStop{Release: true}, Options{})
	return err
}

// StopHolder returns the member that has reserved the right to stop, if there is one.
func (s *Store) StopHolder() (*state.Member, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().StopHolder()
}

// HoldsStop reports whether this node has reserved the right to stop.
func (s *Store) HoldsStop() bool {
	holder, ok := s.StopHolder()
	return ok && holder.ID == s.self()
}
