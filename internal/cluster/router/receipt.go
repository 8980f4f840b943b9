package router

import (
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file fills in session.PublishOptions.Receipt. MQTT clients get no receipt, and pay nothing for it.

// needsReceiptTime reports whether the ID of the job has to be known, and depends on the time at which the groups receive it.
func (a *acceptance) needsReceiptTime() bool {
	return a.o.Receipt != nil && len(a.jobs) > 0 && a.m.FindJobID(0).UnixMicro == 0
}

// acceptWithReceipt adds the job to a group. A group that drops the job at once still counts as a match, but has not taken it.
func (a *acceptance) acceptWithReceipt(tx *txn.Tx, g *roster) {
	arrival := a.arrivalAt(g)
	arrival.KeyResult = &a.o.Receipt.Key
	if a.o.Receipt.Groups == 0 {
		*arrival.KeyResult = message.KeyResult{} // a producer presets it for a job that it has sent before
	}
	switch a.r.groups.Accept(tx, arrival) {
	case group.Taken:
		a.p.matched++
		a.o.Receipt.Groups++
		a.o.Receipt.JobID = a.m.FindJobID(int64(a.receivedAt))
	case group.Dropped:
		a.p.matched++
		a.droppedJobs++
	case group.Unmatched:
	}
}

// noteDiscard completes a receipt after the message has gone to all destinations. matched includes those that have not taken it.
func noteDiscard(receipt *session.Receipt, m *message.Message, to *scratch, matched, droppedJobs int) {
	isKept := m.Retain || len(to.histories) > 0
	switch {
	case isKept || matched > to.withheld+droppedJobs:
	case len(to.groups) > 0:
		receipt.Discarded = session.DiscardedDropped
	default:
		receipt.Discarded = session.DiscardedUnmatched
	}
}
