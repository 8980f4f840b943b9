package membership

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// This file lets the removals in a cluster take turns. Two nodes that left at the same time would give their queues to each other.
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
