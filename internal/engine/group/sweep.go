package group

import (
	"cmp"
	"context"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// DropExpired drops the expired jobs that wait behind others. Those at the front of a partition are dropped without it.
func (m *Manager) DropExpired(ctx context.Context) (failure error) {
	for more := true; more && ctx.Err() == nil; m.cfg.Txns.AwaitRoom(wake.Waker{}) {
		more = false
		m.visit(func(p *partition, tx *txn.Tx) {
			for _, l := range p.lanes {
				if !m.isRunning || !l.isOwn() || l.isHeld || l.isDead() || !l.sweepGone(tx) {
					continue
				}
				hasMore, err := l.DropExpired(tx, func(it *disklist.Item) bool {
					p.topics.remove(l, it)
					p.drop(tx, it, loss.Expired)
					return true
				})
				more, failure = more || hasMore, cmp.Or(failure, err)
			}
		})
	}
	return failure
}
