package outbox

import (
	"context"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/expiry"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// DropExpired deletes the expired entries that wait for unreachable nodes, and counts them as losses. Jobs are left to their members.
func (m *Manager) DropExpired(ctx context.Context) {
	boxes := maps.Keys(m.busy)
	for ctx.Err() == nil {
		var unfinished []*box
		txn.Visit(m.cfg.Txns, boxes, func(b *box, tx *txn.Tx) {
			if m.isRunning && !b.canSend() && b.dropExpired(tx) {
				unfinished = append(unfinished, b)
			}
		})
		if len(unfinished) == 0 {
			return
		}
		boxes = slices.Values(unfinished)
		m.cfg.Txns.AwaitRoom(wake.Waker{})
	}
}

func (b *box) dropExpired(tx *txn.Tx) (more bool) {
	more, err := b.list.DropExpired(tx, b.newExpirer(tx))
	b.m.logRead(err)
	return more
}

// newExpirer returns the function that counts an expired entry of the outbox, or keeps it.
func (b *box) newExpirer(tx *txn.Tx) func(*disklist.Item) bool {
	return func(it *disklist.Item) bool {
		if it.Entry.Job.Since != 0 || b.missed != nil && b.list.Len() == 1 { // see giveWay
			return false
		}
		b.m.recordLoss(loss.Expired, b.target, it.Message)
		b.addBytes(-b.bytes / int64(b.list.Len()))
		b.schedule(tx)
		tx.Answer(it.TakeDone())
		return true
	}
}

// maxSearchPause limits usage.searchAt, in milliseconds, because an outbox can move to another node or become unreachable.
const maxSearchPause = 1000

// checkFull reports whether the entries for a node leave no room for another, after it has dropped expired ones.
func (m *Manager) checkFull(tx *txn.Tx, node message.NodeID) bool {
	isFull := func() bool { return m.isFull(node) }
	if !isFull() || !m.isRunning {
		return isFull()
	}
	u, now := m.usage[node], tx.Millis()
	if u.searchAt <= now || u.searchAt > now+maxSearchPause {
		effort := expiry.NewEffort()
		u.searchAt = now + maxSearchPause
		for b := range m.busy {
			if b.node != node || b.list.ExpiresAt() <= now && b.canSend() { // a reachable node drops its own
				continue
			}
			m.logRead(b.list.MakeRoom(tx, &effort, isFull, b.newExpirer(tx)))
			u.searchAt = min(u.searchAt, b.list.ExpiresAt())
			hasToStop := !isFull() || !effort.IsLeft()
			if hasToStop && u.searchAt <= now { // the next arrival searches again, whatever the other outboxes have
				break
			}
		}
	}
	if u.searchAt <= now {
		return expiry.Discount(u.bytes-u.forClean) >= m.cfg.MaxBytes
	}
	return isFull()
}
