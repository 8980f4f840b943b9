package queue

import (
	"context"
	"hash/crc32"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
