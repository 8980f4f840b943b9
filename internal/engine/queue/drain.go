package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Part is a part of a queue that its new owner fetches.
type Part struct {
	Entries []Stored
	// Inbound are the QoS 2 messages for which the client has not sent PUBREL; in the first
	// part only.
	Inbound map[uint16]msgstore.Inbound
	// Unconfirmed are the sequence numbers of messages of which a former owner may have a copy.
	Unconfirmed []uint64
	// DedupKeys are the dedup keys of QoS 2 messages that the session has received; in the first
	// and the last part.
	DedupKeys []msgstore.DedupKey
	// Next is the first sequence number of the following part. More reports whether there is
	// one at present.
	Next uint64
	More bool
	// History is that of the session until now.
	History History
}

// PartSize is the number of messages handed over at once.
const PartSize = transfer.PartSize

// partBytes bounds the size of one part, except for a single larger message.
const partBytes = 2 << 20

// HandOverPart deletes the messages before the sequence number confirmed, which the new owner has
// stored, and reads the next part of up to limit messages. The queue enters state Drain: its
// connection is closed with 0x8E, and new messages are still accepted. isTheirs is called
// under the queue's lock and reports whether the session still belongs to that owner. If
// this node owns the session again, the queue stays as it is (ErrNotOwner).
func (m *Manager) HandOverPart(ctx context.Context, id message.SessionID, confirmed uint64, limit int, isTheirs func() bool) (Part, error) {
	q, err := m.findForHandOver(id)
	if q == nil {
		return Part{}, cmp.Or(err, ErrNoSession)
	}
	if !q.stored {
		return Part{Next: confirmed}, nil // the messages of a clean session are not handed over
	}
	if err := q.beginDrain(isTheirs); err != nil {
		return Part{}, err
	}
	q.lock()
	next := q.transfer.NextSeq()
	q.mu.Unlock()
	keys, handedOver, err := q.deleteConfirmed(ctx, confirmed, isTheirs)
	for errors.Is(err, errRefusedMeanwhile) { // this ends, because new messages go to the new owner
		keys, handedOver, err = q.deleteConfirmed(ctx, confirmed, isTheirs)
	}
	if err != nil {
		return Part{}, err
	}
	h, err := q.readPart(confirmed, limit)
	// A request of an abandoned pull may have deleted messages since. A key without its message would tell the
	// owner that the client has received the message, and the owner would delete the last copy.
	if q.countHandedOver() != handedOver {
		return m.HandOverPart(ctx, id, confirmed, limit, isTheirs)
	}
	if err == nil && len(h.Entries) == 0 {
		q.forgetUnstored(next)
	}
	if confirmed == 0 || !h.More && h.Next != confirmed {
		h.DedupKeys = keys
	}
	return h, err
}

// beginDrain closes the connections of a queue whose session has another owner. See HandOverPart for isTheirs.
func (q *Queue) beginDrain(isTheirs func() bool) error {
	if q.shared.Load() != nil && isTheirs() {
		if err := q.shared.Load().closeConnections(packet.SessionTakenOver); err != nil {
			return err
		}
	}
	q.lock()
	if q.closed || !isTheirs() {
		q.mu.Unlock()
		return ErrNotOwner
	}
	q.transfer.Drain()
	a := q.detachConsumer()
	q.stopTimers()
	q.mu.Unlock()
	a.close(packet.SessionTakenOver)
	return nil
}

// forgetUnstored empties the memory of a draining queue whose disk is empty, unless a message has arrived since next
// was its next sequence number. What is left there was refused by the store, and would keep the queue from being deleted.
func (q *Queue) forgetUnstored(next uint64) {
	q.lock()
	defer q.mu.Unlock()
	if q.transfer.Stage() != transfer.Draining || q.transfer.NextSeq() != next {
		return
	}
	for _, e := range q.inflight.entries() {
		q.inflight.removeEntry(e)
	}
	q.backlog.onDisk = 0
}

// readPart reads the next part.
func (q *Queue) readPart(from uint64, limit int) (h Part, err error) {
	h.Next = from
	if from == 0 {
		if h.Inbound, err = q.m.cfg.Store.Inbound(q.id); err != nil {
			return h, fmt.Errorf("could not read the stored packet identifiers of messages from client %s: %w", q.id, err)
		}
	}
	size := 0
	err = q.eachStored(from, func(s Stored) bool {
		size += s.Message.Size()
		if h.More = len(h.Entries) == limit || len(h.Entries) > 0 && size > partBytes; h.More {
			return false
		}
		h.Entries = append(h.Entries, s)
		h.Next = s.Seq + 1
		return true
	})
	q.lock()
	defer q.mu.Unlock()
	h.History = q.history()
	for pid, stored := range h.Inbound {
		if q.inbound.isRouted(pid, stored.ID) {
			h.Inbound[pid] = msgstore.Inbound{ID: stored.ID, Routed: true}
		}
	}
	for _, s := range h.Entries {
		if q.transfer.IsWithheld(s.Seq) {
			h.Unconfirmed = append(h.Unconfirmed, s.Seq)
		}
	}
	return h, err
}

// deleteConfirmed deletes the messages before upTo, which the new owner has stored. It
// returns the dedup keys and q.handedOver at that time; when it returns, the messages behind them are on
// disk. See HandOverPart for isTheirs.
func (q *Queue) deleteConfirmed(ctx context.Context, upTo uint64, isTheirs func() bool) (keys []msgstore.DedupKey, handedOver uint32, err error) {
	var refusals uint32
	err = q.commitAndWait(ctx, func(b *msgstore.Batch) error {
		refusals = q.refusals
		err := q.loadExtent() // otherwise the deleted messages would be counted later
		switch {
		case err != nil:
			return err
		case upTo > 0 && (q.closed || !isTheirs()):
			return ErrNotOwner
		case upTo > 0:
			env := q.m.transferEnv()
			err = q.eachStored(0, func(s Stored) bool {
				if s.Seq < upTo && !q.backlog.isDeleted(s.Seq) {
					q.deleteStored(s.Seq)
					q.forgetHandedOver(b, s, env)
				}
				return s.Seq < upTo
			})
			if q.transfer.HasUnconfirmed() {
				q.saveUnconfirmed(b)
			}
			q.rewriteUnsavedKeys(b)
		}
		keys = q.transfer.ExportKeys(q.m.destinations.messagesOf(destinationSession + q.id.Key()))
		handedOver = q.handedOver
		return err
	})
	if err == nil && q.countRefusals() != refusals { // its key would make the owner drop the message when it is sent again
		err = errRefusedMeanwhile
	}
	if err != nil {
		q.lock()
		q.hasUnsavedKeys = true
		q.mu.Unlock()
	}
	return keys, handedOver, err
}

func (q *Queue) countHandedOver() uint32 {
	q.lock()
	defer q.mu.Unlock()
	return q.handedOver
}

// rewriteUnsavedKeys adds all dedup keys to b if those on disk may be out of date. q.mu is held.
func (q *Queue) rewriteUnsavedKeys(b *msgstore.Batch) {
	if !q.hasUnsavedKeys {
		return
	}
	q.hasUnsavedKeys = false
	for _, w := range q.transfer.RewriteKeys() {
		q.writeKey(b, w)
	}
}

// forgetHandedOver removes a message that the new owner has stored from memory and counts.
// q.mu is held.
func (q *Queue) forgetHandedOver(b *msgstore.Batch, s Stored, env transfer.Env) {
	q.handedOver++
	w, wasWithheld := q.transfer.HandOver(s, env)
	q.writeKey(b, w)
	if !q.removeInFlight(s) && !wasWithheld {
		q.backlog.uncountStored()
	}
}

// removeInFlight removes a message from the window, and reports whether it was there. q.mu is held.
func (q *Queue) removeInFlight(s Stored) bool {
	e := q.inflight.byID.find(s.Entry.PacketID)
	if e == nil || e.seq != s.Seq {
		return false
	}
	q.inflight.removeEntry(e)
	return true
}

// DeleteMoved deletes the queue of a session that has another owner, which does not fetch it: the client has begun a
// new session there. The messages end as after a clean start here. See HandOverPart for isTheirs.
func (m *Manager) DeleteMoved(id message.SessionID, isTheirs func() bool) bool {
	q := m.Get(id)
	return q != nil && q.endSessionIf(isTheirs, packet.SessionTakenOver, endReplaced)
}

// DeleteDrained deletes the queue of a session whose messages the new owner has fetched. It returns false if
// messages have arrived since, for example repeated publishes.
func (m *Manager) DeleteDrained(id message.SessionID, isTheirs func() bool) bool {
	q, err := m.findForHandOver(id)
	if q == nil {
		return err == nil
	}
	remaining, cause := false, endMoved
	if !q.stored { // its messages were not fetched and are lost
		cause = endReplaced
	}
	q.endSessionIf(func() bool {
		remaining = q.stored && q.countMessages() > 0
		return !remaining && isTheirs()
	}, packet.SessionTakenOver, cause)
	return !remaining
}

// wakeConsumer wakes the connection of the queue, if there is one.
func (q *Queue) wakeConsumer() {
	q.lock()
	a := q.att
	q.mu.Unlock()
	a.wake()
}
