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
	for more := true; more && ctx.Err() == nil; m.cfg.Txns.AwaitRoom(wake.Waker{}) {
		more = false
		m.visit(func(p *partition, tx *txn.Tx) {
			for _, l := range p.lanes {
				if !l.prepareSweep(tx) {
					continue
				}
				hasMore, err := l.DropExpired(tx, l.newExpirer(tx))
				more, failure = more || hasMore, cmp.Or(failure, err)
			}
		})
	}
	return failure
}

// prepareSweep reports whether expired jobs may be deleted from the lane now.
func (l *lane) prepareSweep(tx *txn.Tx) bool {
	return l.p.m.isRunning && l.isOwn() && !l.isHeld && !l.isDead() && l.sweepGone(tx)
}

// newExpirer returns the function that counts an expired job of the lane.
func (l *lane) newExpirer(tx *txn.Tx) func(*disklist.Item) bool {
	return func(it *disklist.Item) bool {
		l.p.topics.remove(l, it)
		l.p.drop(tx, it, loss.Expired)
		return true
	}
}

// checkFull reports whether the partition has no room for a job, after it has dropped expired ones.
func (p *partition) checkFull(tx *txn.Tx, a *Arrival) bool {
	isFull := func() bool { return p.isFull(p.measureFor(a)) }
	if !isFull() {
		return false
	}
	effort, isUnfinished := expiry.NewEffort(), false
	for _, l := range p.lanes {
		if !l.prepareSweep(tx) {
			continue
		}
		l.dropOverdue(tx, isFull)
		err := l.MakeRoom(tx, &effort, isFull, l.newExpirer(tx))
		l.logRead(err)
		isUnfinished = isUnfinished || err == nil && l.ExpiresAt() <= tx.Millis()
	}
	if count, bytes := p.measureFor(a); isUnfinished {
		return p.isFull(expiry.Discount(count), expiry.Discount(bytes))
	}
	return isFull()
}

// dropOverdue drops jobs from the front that have outlasted the message expiry of the group. Otherwise that waits for the next tick.
func (l *lane) dropOverdue(tx *txn.Tx, isFull func() bool) {
	if d := l.p.declared; d == nil || d.MessageExpiry == 0 {
		return
	}
	for range maxMoves {
		head := l.findHead()
		if head == nil || !l.p.isOverdue(tx, head) || !isFull() {
			return
		}
		it, err := l.Find(head.Seq)
		if l.logRead(err); it == nil || !it.IsReady() {
			return
		}
		l.p.drop(tx, l.take(tx, it), loss.Expired)
	}
}
