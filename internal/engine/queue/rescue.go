package queue

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ReadInbound returns a page with only the inbound packet identifiers of a session, from a store that has no Manager.
func ReadInbound(store *msgstore.Store, id message.SessionID) (Page, error) {
	ids, err := store.Inbound(id)
	if err != nil || len(ids) == 0 {
		return Page{}, err
	}
	l, err := readLedger(store, id, 0)
	return Page{Inbound: ids, ConnectedAt: l.connectedAt}, err
}

// MergeInbound is Merge for a result of ReadInbound. It does not wait for the disk, and ignores a session that has ended or is moving.
func (m *Manager) MergeInbound(id message.SessionID, p Page) (err error) {
	q := m.Get(id)
	if q == nil || !q.stored {
		return nil
	}
	q.commit(func(tx *txn.Tx) {
		if q.closed || q.isBeingDrained() {
			return
		}
		if err = cmp.Or(q.loadExtent(), q.loadInbound()); err == nil {
			(&merger{q: q, tx: tx, page: &p}).mergeInbound()
		}
	})
	return err
}
