package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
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

// The removals in a cluster take turns. Two nodes that left at the same time would give their queues to each other.
//
// A node first sets isRemoving, and then asks all running members whether they have set theirs. Of two nodes that do so, the one that
// asks last sees the flag of the other, so they cannot both proceed. If each sees the other, both give way for a random time. The
// turn is not stored, so it ends with its process, and no operator ever has to break a lock.
//
// A planned stop takes its turn in the same way. Its flag is the reservation in the metadata.

// takeTurn returns when no other member is leaving, joining, removing a member or about to stop. The turn lasts until endChange, and the
// caller has called beginChange.
func (s *Status) takeTurn(ctx context.Context, timeout time.Duration, progress func(*pb.LeaveProgress)) error {
	waiting, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	for awaited := ""; ; {
		s.isRemoving.Store(true)
		busy := cmp.Or(s.findStoppingMember(), s.FindBusyMember(waiting))
		if busy == "" {
			if awaited == "" {
				return nil
			}
			// The caller must see the result of the other change. The node that has left may have been the leader.
			return changeMembers(waiting, s.node, func() error { return s.node.Meta.Sync(waiting) })
		}
		s.isRemoving.Store(false)
		if busy != awaited {
			awaited = busy
			progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_CORDON, Text: "waiting for " + busy + ", which is changing the members or restarting"})
		}
		if !cadence.Pause(waiting, retryPause+rand.N(4*retryPause)) {
			return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, fmt.Sprintf("node %s has not finished its join, leave, removal "+
				"or reserved stop after %v, or does not answer; nothing was changed, so repeat the command when it has finished", busy, timeout), "node", busy)
		}
	}
}

// findStoppingMember returns the name of another running member that has reserved the stop, or "". Once that member is down,
// checkRemoval no longer counts its vote.
func (s *Status) findStoppingMember() string {
	if m, ok := s.node.Meta.StopHolder(); ok && m.ID != s.node.Self && s.node.Port.IsUp(m.ID) {
		return m.Name
	}
	return ""
}

// FindBusyMember returns the name of another running member that is changing the membership or does not answer, or "".
func (s *Status) FindBusyMember(ctx context.Context) string {
	for _, m := range sortMembers(s.node.Meta.Members()) {
		if m.ID != s.node.Self && s.isBusy(ctx, m) {
			return m.Name
		}
	}
	return ""
}

// isBusy takes a member without a link for idle. This node gives it no work and takes none from it, and checkRemoval does not count
// its vote.
func (s *Status) isBusy(ctx context.Context, m *state.Member) bool {
	resp, err := s.node.Describe(ctx, m.ID)
	if err != nil {
		return s.node.Port.IsUp(m.ID)
	}
	return resp.GetRemoving() || resp.GetJoining()
}

// electionPoll is the interval between two checks for a leader, or for the effect of a change of the membership.
const electionPoll = 50 * time.Millisecond

// changeMembers calls change, which needs a leader, and repeats it with the next leader if the current one
// has failed, until ctx ends.
func changeMembers(ctx context.Context, n *local.Node, change func() error) error {
	for {
		if err := change(); !errors.Is(err, meta.ErrNoQuorum) {
			return err
		}
		if !awaitLeader(ctx, n) || !cadence.Sleep(ctx, electionPoll) {
			return local.ErrNoLeader
		}
	}
}

// awaitLeader waits for a leader. It returns false when ctx ends, or when this node does not reach
// a majority of the voters, so that there can be no leader.
func awaitLeader(ctx context.Context, n *local.Node) bool {
	for {
		st := n.Meta.Status()
		if st.Quorum {
			return true
		}
		if !n.HasMajority(st.Voters, n.Port.IsUp) || !cadence.Sleep(ctx, electionPoll) {
			return false
		}
	}
}
