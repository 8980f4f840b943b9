package queue

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ErrMoving says that the queue is being handed over to or from another node.
var ErrMoving = errors.New("the session is moving between nodes")

// Purge deletes the waiting messages of a session and returns their number. It keeps
// messages in flight, which the client may have and will acknowledge, and messages that
// arrive after the call.
func (m *Manager) Purge(ctx context.Context, id message.SessionID) (int, error) {
	q := m.Get(id)
	if q == nil {
		return 0, ErrNoSession
	}
	deleted := 0
	for _, q := range q.queues() {
		n, err := q.purgeMessages(ctx)
		deleted += n
		if err != nil {
			return deleted, fmt.Errorf("could not purge the queue of session %s: %w", id, err)
		}
	}
	return deleted, nil
}

func (q *Queue) purgeMessages(ctx context.Context) (int, error) {
	deleted := 0
	report := func(m *message.Message) {
		deleted++
		q.m.purged.Inc()
		q.reportDrop(loss.Purged, m)
	}
	q.lock()
	q.removeUnstored(report)
	q.backlog.onDisk += q.backlog.surplus.count // surplus messages are purged with all others
	q.backlog.surplus = surplus{}
	q.mu.Unlock()
	if !q.stored {
		return deleted, nil
	}
	isConfirmed := func(s Stored) bool { return !q.transfer.IsWithheld(s.Seq) }
	if err := q.takeMessages(ctx, isConfirmed, func(_ *msgstore.Batch, s Stored) { report(s.Message) }); err != nil {
		return deleted, err
	}
	return deleted, q.flush(ctx)
}

// removeUnstored removes the waiting messages that are only in memory. q.mu is held.
func (q *Queue) removeUnstored(report func(*message.Message)) {
	for _, e := range q.inflight.entries() {
		if e.seq == 0 && e.state < entrySent {
			q.inflight.removeEntry(e)
			e.deleteCopy()
			report(e.msg)
		}
	}
	keepStored := func(e *entry) bool {
		if e.seq == 0 {
			e.deleteCopy()
			report(e.msg)
		}
		return e.seq != 0
	}
	q.backlog.memory.Filter(keepStored)
	if h := q.backlog.blocked; h != nil {
		h.memory.Filter(keepStored)
	}
}

// takeMessages deletes waiting messages, page by page. accept selects them, and onTaken is called for each,
// with the batch that deletes it; both under q.mu. Messages that arrive later stay, as do those of a batch that
// the store refuses. The error is ErrMoving if the queue is being handed over.
func (q *Queue) takeMessages(ctx context.Context, accept func(Stored) bool, onTaken func(*msgstore.Batch, Stored)) error {
	return q.takeRange(ctx, 0, math.MaxUint64, accept, onTaken)
}

// takeRange is takeMessages for the sequence numbers from first up to, but not including, end.
func (q *Queue) takeRange(ctx context.Context, first, end uint64, accept func(Stored) bool, onTaken func(*msgstore.Batch, Stored)) error {
	check := func() error {
		if q.closed || q.transfer.Stage() != transfer.Settled || q.hasMoved() {
			return ErrMoving
		}
		return ctx.Err()
	}
	err := q.commitAndWait(ctx, func(*msgstore.Batch) error { // earlier batches must be on disk, or the pages would lack their messages
		if err := check(); err != nil {
			return err
		}
		err := q.loadHead()
		end = min(end, q.transfer.NextSeq())
		return err
	})
	for from := first; err == nil && from < end; {
		q.commit(func(b *msgstore.Batch) func(error) {
			var page []Stored
			if err = check(); err == nil {
				page, err = q.m.cfg.Store.ReadQueue(q.id, from, q.m.pageSize)
			}
			if len(page) == 0 {
				from = end
				return nil
			}
			from = page[len(page)-1].Seq + 1
			taken := q.removeWaiting(page, func(s Stored) bool { return s.Seq < end && accept(s) })
			for _, s := range taken {
				onTaken(b, s)
			}
			return func(err error) { q.onTaken(taken, err) }
		})
	}
	return err
}

// hasMoved reports whether another node owns the session, and may already have a copy of the waiting messages. The stage
// does not show that after a restart, or after a late Open for an earlier registration.
func (q *Queue) hasMoved() bool { return q.m.cfg.HasMoved != nil && q.m.cfg.HasMoved(q.id) }

// removeWaiting removes from the queue those messages of a page that wait and that accept selects, and
// returns them. They may have been read into memory. q.mu is held.
func (q *Queue) removeWaiting(page []Stored, accept func(Stored) bool) []Stored {
	b, window := &q.backlog, q.inflight.entriesBySeq()
	page = slices.DeleteFunc(page, func(s Stored) bool {
		e := window[s.Seq]
		isInFlight := e != nil && e.state >= entrySent || e == nil && s.Entry.State != msgstore.Queued
		return isInFlight || b.isDeleted(s.Seq) || !accept(s)
	})
	for _, s := range page {
		q.deleteStored(s.Seq)
		if e := window[s.Seq]; e != nil {
			q.inflight.removeEntry(e)
		} else {
			b.onDisk--
		}
	}
	b.memory.Filter(func(e *entry) bool {
		if b.isDeleted(e.seq) {
			b.onDisk++ // it was not counted there
			return false
		}
		return true
	})
	b.diskBytes = 0
	b.layoutVersion++ // a connection must not use a page that it has just read
	return page
}

// onTaken handles the store's answer: if it refused the batch, the messages are waiting again.
func (q *Queue) onTaken(taken []Stored, err error) {
	if err == nil {
		return
	}
	q.m.logCommit(err)
	q.lock()
	defer q.mu.Unlock()
	for _, s := range taken {
		q.backlog.insertStored(s.Seq)
		q.expiries.add(s.Seq, s.Message)
		q.groups.addWaiting(s.Entry.Group, s.Entry.Filter)
	}
}

// WaitingMessage is a message in a queue.
type WaitingMessage struct {
	// Message may lack its properties, and its payload may be truncated to Inspection.MaxPayload.
	Message *message.Message
	// PayloadSize is the size of the whole payload.
	PayloadSize int
	// Position is the place in the queue. It grows from message to message, with gaps.
	Position uint64
	QoS      byte
	Retain   bool
	InFlight bool
}

// Messages calls fn with the messages of a session in the order of sending, starting at a
// position, until fn returns false. No lock is held meanwhile.
func (m *Manager) Messages(id message.SessionID, from uint64, how msgstore.Inspection, fn func(WaitingMessage) bool) error {
	q := m.Get(id)
	if q == nil {
		return ErrNoSession
	}
	more := true
	if q.stored {
		q.lock()
		window := map[uint64]entryState{} // the entries change after the lock is released
		for seq, e := range q.inflight.entriesBySeq() {
			window[seq] = e.state
		}
		q.mu.Unlock()
		err := m.cfg.Store.InspectQueue(id, from, how, func(s msgstore.Inspected) bool {
			inFlight := s.Entry.State != msgstore.Queued
			if state, ok := window[s.Seq]; ok {
				inFlight = state != entryPreassigned
			}
			more = fn(WaitingMessage{Message: s.Message, PayloadSize: s.PayloadSize, Position: s.Seq, QoS: s.Entry.QoS, Retain: s.Entry.Retain, InFlight: inFlight})
			return more
		})
		if err != nil {
			return fmt.Errorf("could not read the queue of session %s: %w", id, err)
		}
	}
	if more {
		q.eachInMemory(from, fn)
	}
	return nil
}

// memoryBase is the position of the first message that is only in memory; it is behind all
// others.
const memoryBase = 1 << 62

// eachInMemory is Messages for the messages that are only in memory.
func (q *Queue) eachInMemory(from uint64, fn func(WaitingMessage) bool) {
	var list []WaitingMessage
	add := func(e *entry, inFlight bool) {
		if e.seq == 0 {
			e.owned = false // the list refers to the message
			list = append(list, WaitingMessage{
				Message: e.msg, PayloadSize: len(e.msg.Payload), Position: memoryBase + uint64(len(list)), QoS: e.qos, Retain: e.retain, InFlight: inFlight,
			})
		}
	}
	q.lock()
	for _, e := range q.inflight.entries() {
		add(e, true)
	}
	for _, e := range slices.Concat(q.backlog.blocked.listUnstored(), q.backlog.memory.All()) {
		add(e, false)
	}
	q.mu.Unlock()
	for _, w := range list {
		if w.Position >= from && !fn(w) {
			return
		}
	}
}
