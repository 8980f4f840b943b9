package membership

import (
	"fmt"
	"sync"
	"sync/atomic"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
)

// State is the state of this node's membership. DESIGN.md has the diagram.
type State uint8

// The states. A search and a cordon can outlast a join, so a node may meet the condition of several states. It is then in
// the last of them.
const (
	// Serving is a member that accepts clients. A standalone node is the only member of its cluster.
	Serving State = iota
	// Cordoned is a member whose listeners are suspended, by an operator or by a leave.
	Cordoned
	// Seeking is a node that has no cluster yet, and searches for one through cluster.seeds.
	Seeking
	// GivenUp is a node without which its cluster was recovered. It refuses clients until it joins again.
	GivenUp
	// Joining is a node whose join has passed its checks and has not ended.
	Joining
)

// Status holds the State of this node, and allows one change of the membership at a time.
type Status struct {
	cfg  *Config
	node *local.Node

	change     sync.Mutex // held from beginChange to endChange
	isJoining  atomic.Bool
	isSeeking  atomic.Bool
	isCordoned atomic.Bool
}

// State returns the present state.
func (s *Status) State() State {
	switch {
	case s.isJoining.Load():
		return Joining
	case s.node.Meta.IsGivenUp():
		return GivenUp
	case s.isSeeking.Load():
		return Seeking
	case s.isCordoned.Load():
		return Cordoned
	}
	return Serving
}

// IsSeeking reports whether the search for a cluster has not ended. That is also true during the join that will end it.
func (s *Status) IsSeeking() bool { return s.isSeeking.Load() }

// IsCordoned reports whether the listeners are suspended, in whatever state.
func (s *Status) IsCordoned() bool { return s.isCordoned.Load() }

// beginChange fails while a join, a leave, a removal or a recovery is running on this node. Otherwise the caller has to
// call endChange.
func (s *Status) beginChange() error {
	if !s.change.TryLock() {
		return s.changeRunningError()
	}
	return nil
}

func (s *Status) endChange() { s.change.Unlock() }

func (s *Status) changeRunningError() error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "a join or leave is already in progress on "+s.node.Name+"; wait for it to finish")
}

// beginJoin enters Joining, and returns the state before it.
func (s *Status) beginJoin() State {
	before := s.State()
	s.isJoining.Store(true)
	return before
}

func (s *Status) endJoin() { s.isJoining.Store(false) }

// endSearch leaves Seeking for good, once record has made that durable.
func (s *Status) endSearch(record func() error) error {
	if err := record(); err != nil {
		return err
	}
	s.isSeeking.Store(false)
	return nil
}

// Cordon calls record and then suspends the listeners. It fails during a join or leave, which may resume them.
func (s *Status) Cordon(record func() error) error {
	if err := s.beginChange(); err != nil {
		return err
	}
	defer s.endChange()
	if err := record(); err != nil {
		return err
	}
	s.suspendService()
	return nil
}

// Uncordon makes this node accept connections again.
func (s *Status) Uncordon() error {
	if err := s.beginChange(); err != nil {
		return err
	}
	defer s.endChange()
	return s.resumeService()
}

// suspendService stops accepting connections. Those that exist stay open.
func (s *Status) suspendService() {
	s.isCordoned.Store(true)
	s.cfg.Listeners.Suspend()
}

// resumeService accepts connections again, after a cancelled or failed leave.
func (s *Status) resumeService() error {
	if s.node.Meta.IsGivenUp() {
		return apierror.New(pb.ErrorReason_ERROR_REASON_DIVERGED, "a forced recovery removed node "+s.node.Name+" from the "+
			"cluster, so the node refuses clients until it joins again; see mqadmin cluster show")
	}
	if err := s.cfg.Listeners.Resume(); err != nil {
		return fmt.Errorf("node %s cannot open its listeners again: %w", s.node.Name, err)
	}
	s.isCordoned.Store(false)
	s.node.Log.Info("accepting connections again")
	return nil
}
