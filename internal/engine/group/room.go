package group

import (
	"cmp"
	"context"
	"math"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/expiry"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file frees room beyond what the limits of a group do: it drops expired jobs, and applies the limits that the free disk space sets.

// DropExpired drops the expired jobs that wait behind others. Those at the front of a partition are dropped without it.
func (m *Manager) DropExpired(ctx context.Context) (failure error) {
	for more := true; more && ctx.Err() == nil; {
		more = false
		m.visit(func(p *partition, tx *txn.Tx) {
			for _, s := range p.segments {
				if !s.prepareSweep(tx) {
					continue
				}
				hasMore, err := s.DropExpired(tx, s.newExpirer(tx))
				more, failure = more || hasMore, cmp.Or(failure, err)
			}
		})
		m.cfg.Txns.AwaitRoom(wake.Waker{})
	}
	return failure
}

// prepareSweep reports whether expired jobs may be deleted from the segment now.
func (s *segment) prepareSweep(tx *txn.Tx) (maySweep bool) {
	return s.p.m.isRunning && s.isOwn() && !s.isHeld && s.hasJobs() && s.sweepGone(tx)
}

// newExpirer returns the function that counts an expired job of the segment.
func (s *segment) newExpirer(tx *txn.Tx) func(*disklist.Item) bool {
	return func(it *disklist.Item) bool {
		s.removeFromIndex(it)
		s.p.drop(tx, it, loss.Expired)
		return true
	}
}

// checkFull reports whether the partition has no room for a job, after it has dropped expired ones.
func (p *partition) checkFull(tx *txn.Tx, a *Arrival) (isStillFull bool) {
	isFull := func() bool { return p.isFull(p.measureFor(a)) }
	if !isFull() {
		return false
	}
	effort, isUnfinished := expiry.NewEffort(), false
	for _, s := range p.segments {
		if !s.prepareSweep(tx) {
			continue
		}
		s.dropOverdue(tx, isFull)
		err := s.MakeRoom(tx, &effort, isFull, s.newExpirer(tx))
		s.logRead(err)
		isUnfinished = isUnfinished || err == nil && s.ExpiresAt() <= tx.Millis()
	}
	if count, bytes := p.measureFor(a); isUnfinished {
		return p.isFull(expiry.Discount(count), expiry.Discount(bytes))
	}
	return isFull()
}

// dropOverdue drops jobs from the front that have outlasted the message expiry of the group. Otherwise that waits for the next tick.
func (s *segment) dropOverdue(tx *txn.Tx, isFull func() bool) {
	if d := s.p.declared; d == nil || d.MessageExpiry == 0 {
		return
	}
	for range maxMoves {
		head := s.findHead()
		if head == nil || !s.p.isOverdue(tx, head) || !isFull() {
			return
		}
		it, err := s.Find(head.Seq)
		s.logRead(err)
		if it == nil || !it.IsReady() {
			return
		}
		s.p.drop(tx, s.take(tx, it), loss.Expired)
	}
}

// lacksDiskRoom reports whether the partition is among the backlogs that must not grow, and would grow by a job. At a limit of its
// own, it applies its overflow policy instead.
func (p *partition) lacksDiskRoom(tx *txn.Tx, a *Arrival) bool {
	disk := p.m.cfg.Disk
	if !disk.IsShort() || a.IsImported || p.isTransient() {
		return false
	}
	_, bytes := p.measureFor(a)
	return disk.IsReached(diskshare.Active, bytes) && !p.isFromBusyMember(a) && !p.checkFull(tx, a)
}

// lacksDiskRoomForExpendable reports whether the expendable dead letters are as large as a backlog that must not grow.
func (p *partition) lacksDiskRoomForExpendable() bool {
	expendable := p.measure(func(s *segment) bool { return s.isExpendable && s.isTrimmed() })
	return p.m.cfg.Disk.IsReached(diskshare.Active, expendable.bytes)
}

// isFromBusyMember reports whether a member publishes to its own group while it works. The partition can be far beyond the limit
// of the disk, and would never shrink if such a member could not finish.
func (p *partition) isFromBusyMember(a *Arrival) bool {
	count, _ := p.measureFor(a)
	return count < p.measure((*segment).isLimited).count
}

// EachBacklog lists the partitions, including that of the delayed messages.
func (m *Manager) EachBacklog(yield func(diskshare.Backlog) bool) {
	more := true
	m.visit(func(p *partition, _ *txn.Tx) {
		if p.isTransient() {
			more = more && yield(p.describeDroppable(diskshare.Expendable)) && yield(p.describeDroppable(diskshare.Leftover))
		} else {
			more = more && yield(p.describeBacklog())
		}
	})
}

func (p *partition) describeBacklog() diskshare.Backlog {
	if p.isDelayed() {
		return diskshare.Backlog{Bytes: p.measure((*segment).isOwn).bytes}
	}
	return diskshare.Backlog{Kind: diskshare.Group, Mountpoint: p.key.Mountpoint, Name: p.key.Subscription(), Bytes: p.measure((*segment).isLimited).bytes}
}

// A group that is not declared, and has had only clean members, is transient. Nobody has asked the broker to keep its jobs, so a client
// that has hung or left must not fill the disk with them. When room is short, its oldest dead letters and jobs are dropped.

// promise says whether anybody has asked the broker to keep the entries of a partition, by declaring the group or by joining it with a
// durable session.
type promise byte

const (
	// promiseUnknown: this process has seen neither a member nor a stored segment of the group.
	promiseUnknown promise = iota
	// promiseNone: the group has had only clean members.
	promiseNone
	// promiseMade: the group has been declared, or has had a durable member.
	promiseMade
)

// updatePromise follows a change of the members or of the declaration. A promise lasts for as long as the partition has segments.
func (p *partition) updatePromise() {
	switch {
	case p.declared != nil || p.pool.Durable > 0:
		p.promise = promiseMade
	case p.pool.All > 0 && (p.promise == promiseUnknown || len(p.segments) == 0):
		p.promise = promiseNone
	}
}

// restorePromise is called for each stored segment.
func (p *partition) restorePromise(s *segment) {
	switch {
	case isTransientSegment(s.id()):
		p.promise = max(p.promise, promiseNone)
	case s.Len() > 0 && !s.isRetrying():
		p.promise = promiseMade
	}
}

// isTransient is false if the operator has asked for refusals.
func (p *partition) isTransient() bool {
	return p.promise == promiseNone && p.overflow() != groupinfo.Refuse
}

// classifyJobs returns the class of the waiting jobs. Dead letters are always left over.
func (p *partition) classifyJobs() diskshare.Class {
	if p.roster == nil {
		return diskshare.Leftover
	}
	return diskshare.Expendable
}

// mustGiveWay reports whether the entries of a class in a transient group exceed the room that others leave.
func (p *partition) mustGiveWay(c diskshare.Class) bool {
	disk := p.m.cfg.Disk
	hasLimit := disk.IsReached(c, math.MaxInt64)
	return hasLimit && p.isTransient() && disk.IsReached(c, p.describeDroppable(c).Bytes)
}

// describeDroppable measures the entries of a class that could be dropped now.
func (p *partition) describeDroppable(c diskshare.Class) diskshare.Backlog {
	droppable := p.measure(func(s *segment) bool {
		isInClass := s.isWaiting() && c == p.classifyJobs()
		if s.isDead() {
			isInClass = c == diskshare.Leftover
		}
		return isInClass && s.isOwn() && !s.mustStay()
	})
	return diskshare.Backlog{Class: c, Bytes: droppable.bytes}
}
