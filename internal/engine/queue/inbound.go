package queue

import (
	"sync"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// inbound has the packet identifiers of the QoS 2 messages that the client is publishing, each
// from the first PUBLISH to PUBREL, across connections and restarts [MQTT-4.3.3-10]. Guarded by
// Queue.mu.
type inbound struct {
	byID idTable[inboundMessage]
}

// inboundMessage is a QoS 2 message between PUBLISH and PUBREL.
type inboundMessage struct {
	pid        uint16
	id         message.ID
	state      InboundState  // InboundRouting, InboundRouted, or InboundResumed if the routing was interrupted
	stored     bool          // the identifier has reached the disk
	isDoubtful bool          // see DoubtInbound
	sum        uint32        // of the content; 0 if the record was read from a store
	waiters    []func(error) // callbacks of repeated PUBLISHes, which await the result of the routing
}

// inboundPool has empty messages. Only inbound.byID refers to one that is in use.
var inboundPool = sync.Pool{New: func() any { return new(inboundMessage) }}

// InboundState is the progress of a QoS 2 PUBLISH from the client.
type InboundState byte

// The states that ReceivePublish answers with.
const (
	// InboundNew: store it with StoreInbound, then route it.
	InboundNew InboundState = iota
	// InboundResumed: routing was interrupted; route it again under the same id.
	InboundResumed
	// InboundRouting: it is being routed. ReceivePublish's callback gets the result.
	InboundRouting
	// InboundRouted: every destination has it. Answer PUBREC.
	InboundRouted
)

func (in *inbound) len() int { return in.byID.len() }

// restoreID adds a packet identifier from the store, unless it is in memory already.
func (in *inbound) restoreID(pid uint16, stored msgstore.Inbound) {
	if in.byID.find(pid) != nil {
		return
	}
	m := &inboundMessage{pid: pid, id: stored.ID, state: InboundResumed, stored: true}
	if stored.Routed {
		m.state = InboundRouted
	}
	in.byID.set(pid, m)
}

// removeIfReused deletes a doubtful record if p is another message, and returns the id of the former one.
func (in *inbound) removeIfReused(p Incoming, sum uint32) (id message.ID, isReused bool) {
	m := in.byID.find(p.PacketID)
	if m == nil || !m.isDoubtful || len(m.waiters) > 0 || p.Dup && (m.sum == 0 || m.sum == sum) {
		return message.ID{}, false
	}
	return in.removeID(p.PacketID)
}

// receivePublish records a PUBLISH and returns its message id and progress. durable: the
// identifier has to be on disk before the message is routed. wait is kept only with
// InboundRouting.
func (in *inbound) receivePublish(pid uint16, sum uint32, newID func() message.ID, durable bool, wait func(error)) (message.ID, InboundState) {
	m := in.byID.find(pid)
	if m == nil {
		m = inboundPool.Get().(*inboundMessage)
		m.pid, m.id, m.state, m.sum = pid, newID(), InboundRouting, sum
		in.byID.set(pid, m)
		return m.id, InboundNew
	}
	switch m.state {
	case InboundRouting:
		m.waiters = append(m.waiters, wait)
	case InboundResumed:
		m.state = InboundRouting
		if durable && !m.stored { // the store refused the identifier, so the message was not routed
			return m.id, InboundNew
		}
		return m.id, InboundResumed
	case InboundNew, InboundRouted: // a repeated PUBLISH
	}
	return m.id, m.state
}

// findMessage returns the message with the packet identifier and the message id, or nil: the
// client may use the identifier for another message by now.
func (in *inbound) findMessage(pid uint16, id message.ID) *inboundMessage {
	if m := in.byID.find(pid); m != nil && m.id == id {
		return m
	}
	return nil
}

// isRouted reports whether every destination has the message.
func (in *inbound) isRouted(pid uint16, id message.ID) bool {
	m := in.findMessage(pid, id)
	return m != nil && m.state == InboundRouted
}

// finishRouting records the result of the routing. It returns the callbacks that await the
// result, and whether the message was being published.
func (in *inbound) finishRouting(pid uint16, id message.ID, r RoutingResult) (waiters []func(error), found bool) {
	m := in.findMessage(pid, id)
	if m == nil {
		return nil, false
	}
	waiters, m.waiters = m.waiters, nil
	switch {
	case r.Err == nil:
		m.state = InboundRouted
	case r.DeleteID:
		in.removeID(pid)
	default:
		m.state = InboundResumed
	}
	return waiters, true
}

// removeID deletes a packet identifier. It returns the id of its message, and whether the
// identifier was in use.
func (in *inbound) removeID(pid uint16) (id message.ID, found bool) {
	m := in.byID.find(pid)
	if m == nil {
		return message.ID{}, false
	}
	in.byID.remove(pid)
	id, *m = m.id, inboundMessage{}
	inboundPool.Put(m)
	return id, true
}
