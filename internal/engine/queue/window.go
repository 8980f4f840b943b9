package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// LimitSource says who has chosen the limit for a client's messages in flight.
type LimitSource byte

// The values of LimitSource.
const (
	// LimitSetting is max_inflight_messages, from the operator.
	LimitSetting LimitSource = iota
	// LimitDefault is the default of that setting. It gives way to the fixed windows of groups.
	LimitDefault
	// LimitPlugin is a plugin's value for that setting.
	LimitPlugin
	// LimitClient is the Receive Maximum of an MQTT 5 client.
	LimitClient
	// LimitReceiveMax is the setting receive_max_client.
	LimitReceiveMax
)

// ApplyGroupWindow raises a default limit to the sum of the fixed windows of a member's groups, until its connection ends. size is 0
// for a group without one.
func (m *Manager) ApplyGroupWindow(tx *txn.Tx, id message.SessionID, group, filter string, size int) {
	for _, q := range m.queuesOf(id) {
		q.applyGroupWindow(tx, groupKey{group, filter}, size)
	}
}

func (q *Queue) applyGroupWindow(tx *txn.Tx, g groupKey, size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.att
	if a == nil || q.opts.LimitSource != LimitDefault {
		return
	}
	if a.groupWindows == nil {
		a.groupWindows = map[groupKey]int{}
	}
	a.groupWindows[g] = size
	sum := 0
	for _, each := range a.groupWindows {
		sum += each
	}
	q.inflight.maxMessages = min(max(q.opts.MaxInflight, sum), idsPerHalf)
	tx.Wake(a.consumer)
}

// SetMaxInflight changes Options.MaxInflight until the session is opened again. Messages that are in
// flight already stay in flight.
func (q *Queue) SetMaxInflight(n int) {
	q.lock()
	o := *q.opts
	o.MaxInflight = n
	q.inflight.setLimits(o, q.stored)
	q.mu.Unlock()
	q.wakeConsumer()
	q.reportCapacity()
}

// InboundIDs returns the packet identifiers of the QoS 2 messages for which the client has not sent
// PUBREL, in ascending order.
func (q *Queue) InboundIDs() ([]uint16, error) {
	q.lock()
	defer q.mu.Unlock()
	err := q.loadInbound()
	var ids []uint16
	for _, m := range q.inbound.byID.all() {
		ids = append(ids, m.pid)
	}
	slices.Sort(ids)
	return ids, err
}
