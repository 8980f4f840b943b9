package queue

import (
	"cmp"
	"sync"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// inbound has the packet identifiers of the QoS 2 messages that the client is publishing. Each is kept from the first PUBLISH to the
// PUBREL, across connections and restarts [MQTT-4.3.3-10]. A PUBLISH with an identifier that is in the table is a repetition, and is not
// routed again:
//
//	PUBLISH ─▶ InboundRouting ─ success ─▶ InboundRouted ─ PUBREL ─▶ deleted
//	               │   ▲ repeated PUBLISH
//	       error   ▼   │
//	           InboundResumed ◀─ read from a store
//
// If the message was refused, the error deletes the identifier instead. In a stored queue, the identifier is written in the same batch
// as the message, so a crash leaves both or neither. Guarded by Queue.mu.
type inbound struct {
	byID idTable[inboundMessage]
}

// inboundMessage is a QoS 2 message between PUBLISH and PUBREL.
type inboundMessage struct {
	pid           uint16
	id            message.ID
	state         InboundState  // InboundRouting, InboundRouted, or InboundResumed
	stored        bool          // the identifier is on disk or in a batch
	mayBeReleased bool          // see MarkInboundMaybeReleased
	isOld         bool          // an earlier connection has received the message
	isUnrouted    bool          // an older version has stored the identifier before it routed the message
	sum           uint32        // of the content; 0 if it is not known
	waiters       []func(error) // callbacks of repeated PUBLISHes, which await the result of the routing
}

// inboundPool has empty messages. Only inbound.byID refers to one that is in use.
var inboundPool = sync.Pool{New: func() any { return new(inboundMessage) }}

// InboundState is the progress of a QoS 2 PUBLISH from the client.
type InboundState byte

// The states that ReceivePublish answers with.
const (
	// InboundNew: route it, with StoreInbound in the same transaction.
	InboundNew InboundState = iota
	// InboundResumed: it was accepted, but its batch or its retained value may not be durable yet.
	InboundResumed
	// InboundRouting: it is being routed. ReceivePublish's callback gets the result.
	InboundRouting
	// InboundRouted: every destination has it. Answer PUBREC.
	InboundRouted
)

func (in *inbound) len() int { return in.byID.len() }

func (in *inbound) isRouting(pid uint16) bool {
	m := in.byID.find(pid)
	return m != nil && m.state == InboundRouting
}

// hasEarlier reports whether a packet identifier belongs to a message that the same node has accepted before another one.
func (in *inbound) hasEarlier(pid uint16, other message.ID) bool {
	m := in.byID.find(pid)
	if m == nil || m.id.Origin != other.Origin {
		return false
	}
	return cmp.Or(cmp.Compare(m.id.Incarnation, other.Incarnation), cmp.Compare(m.id.Sequence, other.Sequence)) < 0
}

// restoreID adds a packet identifier from a store, unless it is in memory already.
func (in *inbound) restoreID(pid uint16, stored msgstore.Inbound, mayBeReleased bool) {
	if in.byID.find(pid) == nil {
		in.byID.set(pid, &inboundMessage{
			pid: pid, id: stored.ID, sum: stored.Sum, state: InboundResumed, stored: true, isOld: true,
			mayBeReleased: mayBeReleased, isUnrouted: !stored.Routed,
		})
	}
}

func (m *inboundMessage) record() msgstore.Inbound {
	return msgstore.Inbound{ID: m.id, Sum: m.sum, Routed: !m.isUnrouted}
}

func (in *inbound) markMaybeReleased() {
	for _, m := range in.byID.all() {
		m.mayBeReleased, m.isOld = true, true
	}
}

// beginConnection marks the present identifiers as those of an earlier connection.
func (in *inbound) beginConnection() {
	for _, m := range in.byID.all() {
		m.isOld = true
	}
}

// removeIfReused deletes the record of an earlier message if p shows that the client uses its identifier for a new one.
//
// For example, a client publishes with identifier 7 here, sends the PUBREL to another node during a netsplit, and returns. This node
// still has 7, and would take the next message with 7 for a repetition. It may never hear of the other connection, so other content is
// proof enough. If it knows that the identifier may have been released, a PUBLISH without DUP is proof too.
func (in *inbound) removeIfReused(p Incoming) {
	m := in.byID.find(p.PacketID)
	if m == nil || m.state == InboundRouting {
		return
	}
	isOtherContent := m.sum != 0 && p.Sum != 0 && m.sum != p.Sum
	isFirstAttempt := m.mayBeReleased && !p.Dup
	isFromEarlierConnection := m.isOld || m.state == InboundResumed
	if isFirstAttempt || isOtherContent && isFromEarlierConnection {
		in.removeID(p.PacketID)
	}
}

// receivePublish records a PUBLISH and returns its message id and progress. wait is kept only with InboundRouting.
func (in *inbound) receivePublish(pid uint16, sum uint32, newID func() message.ID, wait func(error)) (message.ID, InboundState) {
	m := in.byID.find(pid)
	if m == nil {
		m = inboundPool.Get().(*inboundMessage)
		m.pid, m.sum = pid, sum
		m.id, m.state = newID(), InboundRouting
		in.byID.set(pid, m)
		return m.id, InboundNew
	}
	switch m.state {
	case InboundRouting:
		m.waiters = append(m.waiters, wait)
	case InboundResumed:
		m.state = InboundRouting
		if m.isUnrouted {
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

// finishRouting records the result of the routing. It returns the callbacks that await the
// result, and whether the packet identifier has to be deleted from the disk.
func (in *inbound) finishRouting(pid uint16, id message.ID, r RoutingResult) (waiters []func(error), mustDelete bool) {
	m := in.findMessage(pid, id)
	if m == nil {
		return nil, false
	}
	waiters, m.waiters = m.waiters, nil
	switch {
	case r.Err == nil:
		m.state = InboundRouted
	case r.DeleteID:
		mustDelete = m.stored
		in.removeID(pid)
	default:
		m.state = InboundResumed
	}
	return waiters, mustDelete
}

// removeID deletes a packet identifier, if it is in use.
func (in *inbound) removeID(pid uint16) {
	m := in.byID.find(pid)
	if m == nil {
		return
	}
	in.byID.remove(pid)
	*m = inboundMessage{}
	inboundPool.Put(m)
}

// deleteAll deletes all packet identifiers of a session.
func (in *inbound) deleteAll(tx *txn.Tx, id message.SessionID) {
	for _, m := range in.byID.all() {
		tx.Batch().DeleteInbound(id, m.pid)
	}
	*in = inbound{}
}
