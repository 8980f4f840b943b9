package group

import (
	"cmp"
	"context"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/expiry"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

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
