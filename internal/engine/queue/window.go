package queue

import (
	"maps"
	"slices"
)

// SetMaxInflight changes Options.MaxInflight until the session is opened again. Messages that are in
// flight already stay in flight.
func (q *Queue) SetMaxInflight(n int) {
	q.lock()
	o := *q.opts
	o.MaxInflight = n
	q.inflight.setLimits(o, q.stored)
	a := q.att
	q.mu.Unlock()
	a.wake()
}

// InboundIDs returns the packet identifiers of the QoS 2 messages for which the client has not sent
// PUBREL, in ascending order.
func (q *Queue) InboundIDs() ([]uint16, error) {
	q.lock()
	defer q.mu.Unlock()
	all, err := q.allInbound()
	return slices.Sorted(maps.Keys(all)), err
}
