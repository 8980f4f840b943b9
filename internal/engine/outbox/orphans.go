package outbox

import (
	"context"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// An orphan is an entry whose session has ended, and has no successor yet. Only the tombstone of that session keeps the entry from
// being offered to the client's next one, so the metadata keeps the tombstone until all orphans are deleted.

// AwaitOrphansDeleted waits until the present orphans are deleted, and until a crash can bring back neither them nor an entry that
// was delivered. It implements meta.Outboxes.
func (m *Manager) AwaitOrphansDeleted(ctx context.Context, cluster message.ClusterID) error {
	var waiting []*box
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, tx *txn.Tx) {
		if b.mayHaveOrphans(cluster) {
			waiting = append(waiting, b)
			b.schedule(tx)
		}
	})
	var deletions uint64
	areDeleted := func() bool {
		m.cfg.Txns.Do(func(*txn.Tx) {
			waiting = slices.DeleteFunc(waiting, func(b *box) bool { return !b.mayHaveOrphans(cluster) })
			deletions = m.deletions
		})
		return len(waiting) == 0
	}
	if !cadence.Await(ctx, sweepInterval, areDeleted) {
		return ctx.Err()
	}
	if deletions == m.flushedDeletions.Load() {
		return nil
	}
	if err := m.cfg.Txns.Flush(ctx); err != nil { // deletions are lazy
		return err
	}
	m.flushedDeletions.Store(deletions)
	return nil
}

// mayHaveOrphans reports whether the outbox is for a session that the metadata lacks. An entry from before a wipe of the metadata is no
// orphan, because its session may still arrive with another node.
func (b *box) mayHaveOrphans(cluster message.ClusterID) bool {
	if b.target.Kind != ToSession || b.list.Len() == 0 {
		return false
	}
	if owner, _ := b.m.cfg.Network.Locate(b.target); owner != 0 {
		return false
	}
	head, err := b.list.Head() // nil while all entries wait for their answers
	b.m.logRead(err)
	return head == nil || head.Entry.To.Cluster == cluster
}
