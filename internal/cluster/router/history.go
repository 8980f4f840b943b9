package router

import (
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// A history is not a subscriber. It has no limit that could refuse a message, and does not count as a match. It shares the batch of a
// message that needs the disk anyway. Otherwise it has a batch of its own, whose failure the publisher does not see.

// addToHistories has to follow all other destinations of the transaction.
func (a *acceptance) addToHistories(tx *txn.Tx) {
	for _, g := range a.histories {
		a.r.groups.AddToHistory(tx, a.arrivalAt(g))
	}
	a.isInHistories = true
}

// commitHistories makes the publisher wait for the histories, so that they have each acknowledged message after the loss of this node.
func (a *acceptance) commitHistories() {
	txns, finish := a.r.cfg.Txns, a.p.finishFunc
	txns.AwaitRoom(a.o.Waker)
	tx := txns.Begin(a.o.Waker)
	defer tx.Commit()
	if a.receivedAt == 0 {
		a.receivedAt = a.r.groups.IssueReceipt(tx)
	}
	a.addToHistories(tx)
	a.p.addDestination()
	tx.Answer(func(_ error, w wake.Waker) { finish(nil, w) })
}
