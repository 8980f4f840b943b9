package failover

import (
	"cmp"
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file holds and releases the stored work that the holder may have handed out. report.go finds out what it has handed out.

// holdJobs stops dispatching the jobs that are stored now.
func (f *Failover) holdJobs() {
	f.report.mu.Lock()
	defer f.report.mu.Unlock()
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	_, _, isHeld := f.cfg.Groups.ListSegments()
	if isHeld && !f.cfg.Port.IsUp(r.Holder) { // the newer jobs have not reached the holder
		return
	}
	f.cfg.Groups.Hold()
	f.perform(f.tracker.step(phase.JobsHeld))
}

// bypassHeldJobs lets the work flow that the holder has never had.
func (f *Failover) bypassHeldJobs() {
	if exposed := f.cfg.Primary.FindExposed(); exposed != 0 && !f.isBetweenClusters() {
		f.cfg.Groups.ReleaseNewer(exposed)
	}
	f.cfg.Groups.BypassHeld()
}

// releaseDispatched precedes releaseJobs, because the jobs that the previous process has dispatched are the older ones.
func (f *Failover) releaseDispatched(ctx context.Context) {
	if !f.cfg.Outboxes.ReleaseJobs() {
		return
	}
	for _, node := range append([]message.NodeID{f.cfg.Self}, f.cfg.ListLinkedDataNodes()...) {
		_ = f.cfg.Outboxes.FlushDispatched(ctx, node) // the end of ctx voids the caller's answer too
	}
}

func (f *Failover) releaseJobs() {
	f.cfg.Groups.Release(f.report.edition)
	f.report.holder = 0
}

// rememberRelease lets the next process know that nothing is held, once the reported jobs are deleted from the disk. ctx ends with
// the next hold.
func (f *Failover) rememberRelease(ctx context.Context) {
	isUnused := func() bool {
		_, hasReplica := f.cfg.Meta.Replica(f.cfg.Self)
		return hasReplica && !f.isOwnReplicaInUse()
	}
	if f.cfg.Primary.FindExposed() == 0 || !f.awaitChange(ctx, isUnused) {
		return
	}
	cadence.Await(ctx, retryInterval, func() bool {
		return !f.cfg.Groups.IsDeletingTaken() && f.cfg.Txns.Flush(ctx) == nil && f.cfg.Primary.EndExposure(ctx) == nil
	})
}

// isOwnReplicaInUse reports whether this node knows of a takeover of its replica that is still in force.
func (f *Failover) isOwnReplicaInUse() bool {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	return r.Fenced != 0 || r.Log == f.report.takenLog.Load()
}

// NameAwaitedHolder returns the name of the holder if stored work waits for it and it is out of reach, and otherwise "".
func (f *Failover) NameAwaitedHolder() string {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	p := f.Phase()
	isWaiting := p == phase.Withholding || p == phase.Collecting
	awaited := f.findAwaited(r, f.cfg.Port.IsUp)
	if !isWaiting || awaited == 0 || f.lacksMajority() {
		return ""
	}
	return f.cfg.NameOf(awaited)
}

// lacksMajority reports whether the node could dispatch no job even with the report.
func (f *Failover) lacksMajority() bool {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	return !r.MayGoAlone && !f.cfg.Meta.Status().Quorum
}

// releaseHeld ends the wait for the holder or for a join, and returns when the stored jobs are dispatched.
func (f *Failover) releaseHeld(ctx context.Context) error {
	f.cfg.Log.Warn("an operator is releasing the stored work without the report of the holder; QoS 2 messages can repeat")
	f.report.isWaived.Store(true)
	defer f.report.isWaived.Store(false)
	f.expectsJoin.Store(false)
	f.tracker.changes.Wake()
	isReleased := false
	f.awaitChange(ctx, func() bool {
		isReleased = f.Phase().DispatchesStoredJobs()
		return isReleased || f.lacksMajority()
	})
	if isReleased || ctx.Err() != nil {
		return ctx.Err()
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, "node "+f.cfg.Name+" has lost its majority, so its stored work stays held; start the other nodes")
}

// DescribeHold explains why this node holds jobs back. holder is the name of the node whose report it waits for, or "".
// until is the time at which it stops waiting, or zero if it waits for as long as that node is a member.
func (f *Failover) DescribeHold() (holder string, until time.Time) {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	if m, ok := f.cfg.Meta.Member(cmp.Or(f.findAwaited(r, f.cfg.Port.IsUp), r.Holder)); ok {
		holder = m.Name
	}
	switch {
	case f.expectsJoin.Load():
		until = f.findEndOfJoinWait()
	case r.MayGoAlone && f.Phase() == phase.Withholding:
		until = f.findEndOfWithholding()
	}
	return holder, until
}
