package outbox

import (
	"context"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// DropExpired deletes the expired entries that wait for unreachable nodes, and counts them as losses. Jobs are left to their members.
func (m *Manager) DropExpired(ctx context.Context) {
	for boxes := maps.Keys(m.busy); ctx.Err() == nil; m.cfg.Txns.AwaitRoom(wake.Waker{}) {
		var unfinished []*box
		txn.Visit(m.cfg.Txns, boxes, func(b *box, tx *txn.Tx) {
			if m.isRunning && !b.locate() && b.dropExpired(tx) {
				unfinished = append(unfinished, b)
			}
		})
		if boxes = slices.Values(unfinished); len(unfinished) == 0 {
			return
		}
	}
}

func (b *box) dropExpired(tx *txn.Tx) (more bool) {
	more, err := b.list.DropExpired(tx, func(it *disklist.Item) bool {
		if it.Entry.Job.Since != 0 {
			return false
		}
		b.m.recordLoss(loss.Expired, b.target, it.Message)
		b.addBytes(-b.bytes / int64(b.list.Len()))
		b.schedule(tx)
		tx.Answer(it.TakeDone())
		return true
	})
	b.m.logRead(err)
	return more
}
