package outbox

import (
	"maps"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// DoubtEntries treats the present entries for sessions as offered. The holder of this node's replica has offered them, or may do so
// without its knowledge.
func (m *Manager) DoubtEntries() {
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, _ *txn.Tx) {
		if b.target.Kind == ToSession {
			b.doubtSeq = b.list.Last()
		}
	})
}
