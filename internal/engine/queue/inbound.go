package queue

import (
	"cmp"
	"context"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/wake"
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

// Incoming is a QoS 2 PUBLISH of the client.
type Incoming struct {
	PacketID uint16
	Dup      bool
	// Sum is the result of HashContent, or 0 if the content is not known.
	Sum uint32
}

// HashContent hashes a PUBLISH as the client has sent it, because a plugin may change each repetition differently. All nodes compute the
// same value. It is 0 only for a session that is not stored.
func (a *Attachment) HashContent(topic string, payload []byte) uint32 {
	if !a.q.stored {
		return 0
	}
	return hashContent(topic, payload)
}

func hashContent(topic string, payload []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE([]byte(topic)), crc32.IEEETable, payload) | 1
}

// takeInbound makes this connection the latest one that has used the inbound identifiers. In a merge, its identifiers then replace those
// of all earlier connections. That happens at its first QoS 2 packet and not at CONNECT, because a client that has given up before
// CONNACK has released nothing. The caller has locked q.mu.
func (a *Attachment) takeInbound() {
	if !a.ownsInbound {
		a.ownsInbound, a.formerConnection = true, a.q.ledger.connectedAt
		a.q.ledger.recordConnection(a.q.move.stamp)
	}
}

// MarkInboundMaybeReleased reports that the client may have released its open packet identifiers on a node that this one cannot
// reach. A PUBLISH with one of them then counts as a repetition only if it has the DUP flag and the same content.
func (a *Attachment) MarkInboundMaybeReleased() {
	a.q.lock()
	defer a.q.mu.Unlock()
	a.q.inbound.markMaybeReleased()
}

// ReceivePublish records a QoS 2 PUBLISH of the client and returns its message id and progress.
// wait is called once, and only with InboundRouting.
func (a *Attachment) ReceivePublish(p Incoming, newID func() message.ID, wait func(error)) (message.ID, InboundState) {
	q := a.q
	q.lock()
	defer q.mu.Unlock()
	a.takeInbound()
	q.inbound.removeIfReused(p)
	return q.inbound.receivePublish(p.PacketID, p.Sum, newID, wait)
}

// ReceiveRepeat is ReceivePublish for a message that was accepted before. For any other one it records nothing, and returns
// InboundNew. Without mayResume it does the same instead of returning InboundResumed.
func (a *Attachment) ReceiveRepeat(p Incoming, mayResume bool, wait func(error)) (message.ID, InboundState) {
	q := a.q
	q.lock()
	defer q.mu.Unlock()
	a.takeInbound()
	q.inbound.removeIfReused(p)
	m := q.inbound.byID.find(p.PacketID)
	if m == nil {
		return message.ID{}, InboundNew
	}
	needsContent := m.isUnrouted || !mayResume
	if m.state == InboundResumed && needsContent {
		return message.ID{}, InboundNew
	}
	return q.inbound.receivePublish(p.PacketID, p.Sum, nil, wait)
}

// StoreInbound adds the packet identifier of a new message to the transaction that accepts the message. It fails if the session
// has ended or moved, because a repeated PUBLISH would then not be recognized.
func (q *Queue) StoreInbound(tx *txn.Tx, pid uint16, id message.ID) error {
	q.lock()
	defer q.mu.Unlock()
	m := q.inbound.findMessage(pid, id)
	if m == nil || q.closed || q.isBeingDrained() || q.isSuperseded {
		return ErrDetached
	}
	m.stored, m.isUnrouted = true, false
	tx.Batch().PutInbound(q.id, pid, m.record())
	q.save(tx)
	return nil
}

// IsStored reports whether the queue is kept on disk.
func (q *Queue) IsStored() bool { return q.stored }

// RoutingResult is the result of routing a QoS 2 message.
type RoutingResult struct {
	Err error
	// DeleteID: a PUBLISH with the same identifier is a new message, because this one was refused.
	DeleteID bool
}

// FinishRouting reports the result of routing a QoS 2 message.
func (q *Queue) FinishRouting(pid uint16, id message.ID, r RoutingResult) {
	q.lock()
	waiters, mustDelete := q.inbound.finishRouting(pid, id, r)
	q.mu.Unlock()
	if mustDelete {
		q.commit(func(tx *txn.Tx) {
			if m := q.inbound.byID.find(pid); (m == nil || !m.stored) && !q.closed {
				tx.Batch().DeleteInbound(q.id, pid)
			}
		})
	}
	for _, w := range waiters {
		w(r.Err)
	}
}

// Pubrel deletes a packet identifier, if it is in use. done is called once, when PUBCOMP may be sent. w belongs to the calling goroutine.
func (a *Attachment) Pubrel(pid uint16, w wake.Waker, done txn.Done) {
	q := a.q
	if !q.stored {
		q.lock()
		q.inbound.removeID(pid)
		q.mu.Unlock()
		done(nil, w)
		return
	}
	tx := q.m.cfg.Txns.Begin(w)
	defer tx.Commit()
	q.lock()
	defer q.mu.Unlock()
	if q.closed || q.isBeingDrained() { // the next owner has the identifier, and needs a PUBREL of its own
		tx.Reply(func(_ error, w wake.Waker) { done(ErrDetached, w) })
		return
	}
	a.takeInbound()
	q.rememberRelease(pid)
	q.inbound.removeID(pid)
	tx.Batch().DeleteInbound(q.id, pid) // even if it is unknown, because an earlier deletion may not be durable yet
	tx.Answer(done)
	q.save(tx)
}

// CountInbound returns the number of QoS 2 messages for which the client has not sent PUBREL.
func (q *Queue) CountInbound() int {
	q.lock()
	defer q.mu.Unlock()
	return q.inbound.len()
}

// deleteInbound deletes all inbound packet identifiers and returns their number. The next client has lost its state, or is
// another one.
func (q *Queue) deleteInbound() (n int, err error) {
	q.commit(func(tx *txn.Tx) {
		if err = q.loadInbound(); err == nil && !q.closed {
			n = q.inbound.len()
			q.inbound.deleteAll(tx, q.id)
		}
	})
	if n == 0 {
		return 0, err
	}
	return n, q.flush(context.Background())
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
