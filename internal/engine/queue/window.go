package queue

import "slices"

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
