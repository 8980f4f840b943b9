package membership

import (
	"fmt"
	"sync"
	"sync/atomic"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
)

// Status allows one change of the membership at a time on this node, and one removal at a time in the cluster. It also knows whether
// this node is cordoned or searches for a cluster, which can be so in any stage.Stage.
type Status struct {
	cfg  *Config
	node *local.Node

	change     sync.Mutex  // locked from beginChange to endChange
	isRemoving atomic.Bool // see takeTurn
	isSeeking  atomic.Bool
	isCordoned atomic.Bool
	ownRemoval atomic.Uint32 // one of the constants below
}

// The states of the request by which this process removes its own node.
const (
	removalNotProposed uint32 = iota
	// removalProposed: the request is running, or has succeeded.
	removalProposed
	// removalUnconfirmed: the request has failed, but may still take effect.
	removalUnconfirmed
)

// IsSeeking reports whether the search for a cluster has not ended. That is also true during the join that will end it.
func (s *Status) IsSeeking() bool { return s.isSeeking.Load() }

// IsCordoned reports whether the listeners are suspended.
func (s *Status) IsCordoned() bool { return s.isCordoned.Load() }

// HasAskedToLeave reports whether this process has proposed its own removal. That may take effect even after an error.
func (s *Status) HasAskedToLeave() bool { return s.ownRemoval.Load() != removalNotProposed }

// beginChange fails while a join, a leave, a removal or a recovery is running on this node. Otherwise the caller has to
// call endChange.
func (s *Status) beginChange() error {
	if !s.change.TryLock() {
		return s.changeRunningError()
	}
	return nil
}

func (s *Status) endChange() {
	s.isRemoving.Store(false)
	s.change.Unlock()
}

func (s *Status) changeRunningError() error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "a join or leave is already in progress on "+s.node.Name+"; wait for it to finish")
}

// endSearch ends the search for good, once record has made that durable.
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
	if s.node.Meta.Stage().IsGivenUp() {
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
