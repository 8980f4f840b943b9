package failover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// While this node is down, the holder of its replica dispatches its jobs and records which ones it has taken. This node holds
// its stored jobs whenever that may have happened, and deletes the reported ones before it dispatches the rest.

// reportPause is the time before a failed call for a report is repeated.
const reportPause = 250 * time.Millisecond

// collector is the state of the wait for a report.
type collector struct {
	// mu is held from a hold to its event, and from an answer to its release, so that the phase agrees with the groups.
	mu sync.Mutex
	// edition is the hold for which the report was asked, and holder the holder at its beginning. Only answerQuestions uses them.
	edition        uint64
	holder         message.NodeID
	logWithholding sync.Once
	// isWaived: an operator has decided not to wait for the holder.
	isWaived atomic.Bool
	// takenLog is the log of the replica at the last takeover, which the holder may report before the metadata does.
	takenLog atomic.Uint64
}

func (f *Failover) askHolder(s snapshot) {
	if !f.awaitJoin(s.round) {
		return
	}
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	f.report.holder = cmp.Or(f.report.holder, f.cfg.Primary.FindTaker(), r.Holder)
	for {
		result := f.collectReport(s.round)
		if _, actions := s.Answer(s.Round, result); actions.Has(phase.ReleaseJobs) {
			f.releaseDispatched(s.round)
		}
		f.report.mu.Lock()
		f.answer(s, result)
		f.report.mu.Unlock()
		if result != phase.ReportMissing {
			return
		}
		if f.isWorthAsking() && !cadence.Pause(s.round, reportPause) {
			return
		}
		if !f.awaitChange(s.round, f.isWorthAsking) {
			return
		}
	}
}

// isWorthAsking reports whether collectReport may succeed now.
func (f *Failover) isWorthAsking() bool {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	lacksReporter := !r.MayGoAlone && f.findAwaited(r, f.cfg.Port.IsUp) != 0 && f.needsHolder(r)
	return f.canCollect() && !lacksReporter
}

// findAwaited returns a member that may have handed out stored work and is not present, or 0. A new holder cannot speak for the former one.
func (f *Failover) findAwaited(r state.Replica, isPresent func(message.NodeID) bool) message.NodeID {
	for _, node := range []message.NodeID{f.cfg.Primary.FindTaker(), r.Holder} {
		if node != f.cfg.Self && f.cfg.Meta.IsMember(node) && !isPresent(node) {
			return node
		}
	}
	return 0
}

// needsHolder reports whether only the holder can end the wait. A node that needs a majority has learned of every takeover when it
// has recorded that its replica is behind.
func (f *Failover) needsHolder(r state.Replica) bool {
	isKnownUnused := !r.MayGoAlone && r.Behind && f.cfg.Primary.FindExposed() == 0 && !f.isOwnReplicaInUse()
	return !isKnownUnused && !f.report.isWaived.Load()
}

// canCollect reports whether the records of all former holders are with members to which this node can have links.
func (f *Failover) canCollect() bool {
	if f.isBetweenClusters() { // it lacks the links to some members
		return false
	}
	for _, r := range f.cfg.Meta.Replicas() {
		hasNotes := r.Node == f.report.holder || r.Store == f.cfg.StoreID // this node may have been removed under another id
		if hasNotes && f.isBeingEmptied(r.Node) {
			return false
		}
	}
	return true
}

// awaitsLastWrite reports whether the holder's report may be incomplete, because the holder has not read the end of the replica yet. A
// write that only the replica has may have dispatched a job.
func (f *Failover) awaitsLastWrite() bool {
	hasCrashed := f.cfg.Primary.FindUnconfirmed() != msgstore.Positions{}
	return hasCrashed && f.cfg.Primary.MayLackLastWrite() && time.Now().Before(f.findEndOfWithholding())
}

// collectReport deletes the jobs that other nodes have taken, and returns the answer to phase.AskHolder.
func (f *Failover) collectReport(ctx context.Context) phase.Event {
	segments, edition, isHeld := f.cfg.Groups.ListSegments()
	f.report.edition = edition
	if !isHeld {
		return phase.Reported
	}
	if !f.canCollect() || f.awaitsLastWrite() {
		return phase.ReportMissing
	}
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	hadHolder := f.cfg.Meta.IsMember(r.Holder)
	asked, err := f.deleteTaken(ctx, segments)
	now, _ := f.cfg.Meta.Replica(f.cfg.Self) // without the holder, deleteTaken has waited until the record says Behind
	awaited := f.findAwaited(r, func(node message.NodeID) bool { return slices.Contains(asked, node) })
	wasRemovedMeanwhile := hadHolder && !f.cfg.Meta.IsMember(r.Holder) // its notes may not have been inherited yet
	switch {
	case err != nil || f.cfg.Meta.Stage().HasGivenUpView() || wasRemovedMeanwhile:
		return phase.ReportMissing
	case awaited == 0:
		return phase.Reported
	case r.MayGoAlone:
		return f.collectFromReplica(ctx, awaited)
	case f.canCollect() && !f.needsHolder(now):
		return phase.Reported
	}
	return phase.ReportMissing
}

// collectFromReplica reads the report of a holder that has ended from that holder's own replica. The survivor of a pair takes this
// replica over anyway. The replica of a holder that is only silent is left alone, because the holder may still be serving.
func (f *Failover) collectFromReplica(ctx context.Context, holder message.NodeID) phase.Event {
	if !f.cfg.ReachesMajority() && !f.tracker.current().HasServedAlone() { // the link has ended just now, and a new round is about to begin
		return phase.ReportMissing
	}
	if f.findRole() == phase.Survivor && f.cfg.Port.StateOf(holder).HasEnded() {
		taken, err := f.cfg.StandIns.ReadTaken(ctx, holder)
		if err != nil { // the takeover logs the same error
			return phase.ReportMissing
		}
		f.cfg.Groups.DeleteTaken(taken)
	}
	return phase.HolderAbsent
}

// deleteTaken asks all reachable members, because the holder may have changed, and returns them.
func (f *Failover) deleteTaken(ctx context.Context, segments group.Segments) (asked []message.NodeID, err error) {
	// The holder stops dispatching and forgets the segments that are not listed. A replica that is still current must have caught up
	// with that list before, because it is used again if this node fails.
	if err := f.cfg.Txns.Flush(ctx); err != nil {
		return nil, err
	}
	inherited, err := f.cfg.Groups.ReportTaken(ctx, f.cfg.Self, segments) // the notes of a holder that was removed
	if err != nil {
		return nil, err
	}
	f.cfg.Groups.DeleteTaken(inherited)
	asked, err = f.callLinked(ctx, func(ctx context.Context, node message.NodeID) error {
		return f.deleteTakenBy(ctx, node, segments)
	})
	if err != nil || f.cfg.Remnants == nil {
		return asked, err
	}
	for s := range f.cfg.Meta.View().ClientSessions {
		if err := f.cfg.Remnants.DropRecorded(ctx, s); err != nil {
			return asked, err
		}
	}
	return asked, nil
}

func (f *Failover) deleteTakenBy(ctx context.Context, node message.NodeID, segments group.Segments) error {
	resp, err := f.transferClientOf(node).ReportTaken(ctx, &clusterpb.ReportTakenRequest{Lanes: segments.AppendBinary(nil)})
	taken, malformed := group.DecodeSegments(resp.GetLanes())
	if err := errors.Join(err, malformed); err != nil {
		return err
	}
	f.cfg.Groups.DeleteTaken(taken)
	return nil
}
