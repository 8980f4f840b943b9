package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// arrivals has the latest loans that are known to have reached durable members, for each process that has lent them. A lender that
// fails has not yet deleted its last offers. Normally the queues recognize them, but the tickets of a queue end with its session.
// Arrivals are only in memory; without them a job counts as unfinished. Guarded by the transaction lock.
type arrivals map[ticket.Run][]ticket.Time

// The limits of arrivals. A lender deletes an offer about 40 ms after its answer.
const (
	maxLenders  = 32
	maxArrivals = 8192
)

func (a arrivals) add(loan ticket.ID) {
	list := a[loan.Run]
	if list == nil && len(a) == maxLenders {
		delete(a, slices.MinFunc(slices.Collect(maps.Keys(a)), func(x, y ticket.Run) int { return cmp.Compare(slices.Max(a[x]), slices.Max(a[y])) }))
	}
	a[loan.Run] = append(list[max(len(list)-maxArrivals, 0):], loan.Time)
}

// ReportArrivals returns the argument for RecordArrivals on a node that has returned.
func (m *Manager) ReportArrivals() (b []byte) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for run, list := range m.arrivals[m.cfg.Self] {
			for _, at := range list {
				b = ticket.ID{Run: run, Time: at}.AppendBinary(b)
			}
		}
	})
	return b
}

// RecordArrivals keeps the report of a node, so that TakeBack ignores these jobs.
func (m *Manager) RecordArrivals(from message.NodeID, b []byte) {
	reported := arrivals{}
	for r := (&fields.Reader{Rest: b}); len(r.Rest) > 0; {
		reported.add(ticket.ReadID(r))
	}
	m.cfg.Txns.Do(func(*txn.Tx) { m.arrivals[from] = reported })
}

func (m *Manager) hasArrived(loan ticket.ID) bool {
	for _, a := range m.arrivals {
		if slices.Contains(a[loan.Run], loan.Time) {
			return true
		}
	}
	return false
}
