package queue

import (
	"cmp"
	"math"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// AnyStay stands for a missing former owner that may have had the session at any time.
const AnyStay = math.MaxUint64

// move is the state of a queue whose session comes from another node, or leaves for one. Guarded by Queue.mu.
type move struct {
	stamp uint64 // see OpenRequest.Stamp
	token uint64 // see Page.Token; 0 unless the queue is being exported
	// stay is the latest OpenRequest.Since, and firstStamp the earliest stamp that came with it.
	stay, firstStamp uint64
	// formerEnd is above the sequence numbers from earlier stays on this node. After a restart, any stored entry may be one of them.
	formerEnd uint64
	// Those from lastStart on have arrived during lastStay, which is 0 if that is not known.
	lastStart, lastStay uint64
	missing             uint64 // see SetMissing
	// isFetching: the former owners are being asked for the first time.
	isFetching bool
}

// isDoubtful reports whether a message must wait, because a former owner that is still missing may have delivered it.
func (v move) isDoubtful(e *entry) bool { return e.qos == 2 && v.mayBeDelivered(e) }

// keepsJob reports whether a job must not return to its group yet. A merge would not recognize it under its new ticket.
func (v move) keepsJob(e *entry) bool { return (e.qos == 2 || v.isFetching) && v.mayBeDelivered(e) }

func (v move) mayBeDelivered(e *entry) bool {
	isFormer := e.seq < v.formerEnd && (e.seq < v.lastStart || v.lastStay < v.missing)
	return v.missing != 0 && e.seq != 0 && (e.isInDoubt && e.foundIn < v.missing || isFormer)
}

// isSettled reports whether the queue has the latest state of its entries, or knows which ones are doubtful. q.mu is held.
func (q *Queue) isSettled() bool {
	return q.m.cfg.IsSettled == nil || q.m.cfg.IsSettled(q.sessionID(), q.move.missing != 0)
}

// HasStayedSince reports whether a session is known to have had no other owner since the registration with a stamp. No former owner
// can have an entry that was made for that registration.
func (m *Manager) HasStayedSince(id message.SessionID, stamp uint64) bool {
	first := m.readMove(id).firstStamp
	return first != 0 && stamp >= first
}

// IsIncomplete reports whether a session waits for SetMissing.
func (m *Manager) IsIncomplete(id message.SessionID) bool { return m.readMove(id).missing != 0 }

func (m *Manager) readMove(id message.SessionID) move {
	q := m.Get(id)
	if q == nil {
		return move{}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.move
}

// recordReturn marks the entries that other nodes may have delivered since the session was here. q.mu is held.
func (q *Queue) recordReturn(r OpenRequest) error {
	switch err := q.loadExtent(); {
	case err != nil:
		return err
	case !r.IsReturning && !r.MayHaveSources:
		q.move.formerEnd = 0
	case r.IsReturning && (r.IsNewStay || r.Since > cmp.Or(q.move.stay, q.epoch.Index) || q.isBeingDrained()):
		v := &q.move
		v.lastStart, v.lastStay, v.formerEnd = v.formerEnd, v.stay, q.ledger.endSeq()
		if r.Epoch.Cluster != q.epoch.Cluster || r.Epoch.Generation != q.epoch.Generation {
			v.lastStay = 0
		}
	}
	if r.IsReturning {
		q.subs.edition = 0 // the client may have changed them
	}
	return nil
}

// holdDoubtful blocks the doubtful messages for a new connection. q.mu is held.
func (q *Queue) holdDoubtful() {
	b := &q.backlog
	if b.blocked == nil && q.move.missing != 0 {
		b.blocked = newBlocked()
	}
	if b.blocked != nil {
		b.blocked.move = q.move
		q.blockInFlight()
	}
}

// SetMissing releases the doubtful messages that no missing former owner can have. latest is the OpenRequest.Since of the last of
// these owners, or 0 if none is missing. The call has no effect unless isCurrent returns true under the queue's lock.
func (m *Manager) SetMissing(id message.SessionID, latest uint64, isCurrent func() bool) {
	for _, q := range m.queuesOf(id) {
		q.releaseDoubtful(latest, isCurrent)
	}
}

func (q *Queue) releaseDoubtful(latest uint64, isCurrent func() bool) {
	q.lock()
	applies := isCurrent()
	if q.move.isFetching = q.move.isFetching && !applies; applies && latest < q.move.missing {
		if q.move.missing = latest; latest == 0 {
			q.move.formerEnd = 0
		}
		if h := q.backlog.blocked; h != nil {
			permissions := h.permissions
			q.backlog.unblockMessages()
			h.permissions, h.move = permissions, q.move
		}
	}
	q.mu.Unlock()
	q.wakeConsumer()
	q.offerJobsBack()
}
