package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ErrMoving says that the queue is being handed over to or from another node.
var ErrMoving = errors.New("the session is moving between nodes")

// Purge deletes the waiting messages of a session and returns their number. It keeps
// messages in flight, which the client may have and will acknowledge, and messages that
// arrive after the call.
func (m *Manager) Purge(ctx context.Context, id message.SessionID) (int, error) {
	return m.PurgeMarked(ctx, id, nil)
}

// PurgeMarked is Purge for the messages that a mark covers, or for all if it is nil.
func (m *Manager) PurgeMarked(ctx context.Context, id message.SessionID, mark *Mark) (int, error) {
	q := m.Get(id)
	if q == nil {
		return 0, ErrNoSession
	}
	deleted := 0
	for _, q := range q.queues() {
		n, err := q.purgeMessages(ctx, mark)
		deleted += n
		if err != nil {
			return deleted, fmt.Errorf("could not purge the queue of session %s: %w", id, err)
		}
	}
	return deleted, nil
}

func (q *Queue) purgeMessages(ctx context.Context, mark *Mark) (deleted int, err error) {
	drop := func(e *entry) bool {
		if e.state >= entrySent || !q.m.isMarked(mark, q.findPosition(e)) {
			return false
		}
		deleted++
		q.reportDrop(loss.Purged, e.msg)
		q.finishJob(e, fate.Deleted)
		return true
	}
	q.commit(func(*txn.Tx) {
		q.takeUnstored(drop)
		q.backlog.onDisk += q.backlog.surplus.count // surplus messages are purged with all others
		q.backlog.surplus = surplus{}
	})
	if q.stored {
		err = q.takeRange(ctx, 0, math.MaxUint64, drop)
	}
	return deleted, err
}

// takeRange calls takeStored for the sequence numbers from first up to, but not including, end. The error is ErrMoving if the
// session has another owner.
func (q *Queue) takeRange(ctx context.Context, first, end uint64, take func(*entry) bool) error {
	defer q.wakeConsumer()
	err := q.changePages(ctx, first, end, func(page []Stored) error {
		if q.hasMoved() {
			return ErrMoving
		}
		q.takeStored(page, take)
		return nil
	})
	if errors.Is(err, ErrClosed) {
		return ErrMoving
	}
	return err
}

// hasMoved reports whether another node owns the session, even if it has not begun to fetch the queue.
func (q *Queue) hasMoved() bool { return q.m.cfg.Cluster.HasMoved(q.id) }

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
	// QueuedAt is the time of the message's ticket. It is 0 for most messages that are only in memory, which need no ticket.
	QueuedAt ticket.Time
	// Group, Filter and Job are zero unless a shared group has dispatched the message.
	Group, Filter string
	Job           msgstore.Job
}

// Messages calls fn with the messages of a session in the order of sending, starting at a
// position, until fn returns false. Nothing is locked meanwhile.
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
			if isRelease(s.Message) {
				return true
			}
			inFlight := s.Entry.State != msgstore.Queued
			if state, ok := window[s.Seq]; ok {
				inFlight = state != entryPreassigned
			}
			more = fn(WaitingMessage{
				Message: s.Message, PayloadSize: s.PayloadSize, Position: s.Seq, QoS: s.Entry.QoS, Retain: s.Entry.Retain, InFlight: inFlight,
				QueuedAt: s.Entry.Ticket.Time, Group: s.Entry.Group, Filter: s.Entry.Filter, Job: s.Entry.Job,
			})
			return more
		})
		if err != nil {
			return fmt.Errorf("could not read the queue of session %s: %w", id, err)
		}
	}
	if more {
		for _, w := range q.listUnstored() {
			if w.Position >= from && !fn(w) {
				break
			}
		}
	}
	return nil
}

// memoryBase is the position of the first message that is only in memory; it is behind all
// others.
const memoryBase = 1 << 62

// unstoredID identifies a message that is only in memory. Entries are used again.
type unstoredID struct {
	entry *entry
	id    message.ID
}

// findPosition returns 0 for a message that is only in memory and has never been listed. The caller has locked q.mu.
func (q *Queue) findPosition(e *entry) uint64 {
	return cmp.Or(e.seq, q.positions[unstoredID{e, e.msg.ID}])
}

// listUnstored returns the messages that are only in memory. A message gets its position when it is first listed, and keeps it, so
// that a repeated GiveUp cannot remove the next one.
func (q *Queue) listUnstored() (list []WaitingMessage) {
	q.lock()
	defer q.mu.Unlock()
	former := q.positions
	q.positions = map[unstoredID]uint64{}
	for _, e := range slices.Concat(q.inflight.entries(), q.backlog.blocked.listUnstored(), q.backlog.memory.All()) {
		if e.seq != 0 || e.isRetired() {
			continue
		}
		id := unstoredID{e, e.msg.ID}
		q.positions[id] = former[id]
		if former[id] == 0 {
			q.positions[id] = memoryBase + q.m.lastPosition.Add(1) - 1
		}
		e.owned = false // the list refers to the message
		list = append(list, WaitingMessage{
			Message: e.msg, PayloadSize: len(e.msg.Payload), Position: q.positions[id], QoS: e.qos, Retain: e.retain, InFlight: e.pid != 0,
			Group: e.group, Filter: e.filter, Job: e.job,
			QueuedAt: e.ticket.Time,
		})
	}
	slices.SortFunc(list, func(a, b WaitingMessage) int { return cmp.Compare(a.Position, b.Position) })
	return list
}

// Mark separates the messages that a queue had at one moment from later ones. It has the first position that is not covered, for each of
// the two kinds of positions. A message that gets a new position, because it is written to disk or moves, may count as a later one.
type Mark struct {
	// Stored applies on every node, because all stores give a message the same sequence number.
	Stored uint64
	// Unstored applies only in the process Run.
	Unstored uint64
	Run      ticket.Run
}

// TakeMark returns a mark that covers the present messages of a session.
func (m *Manager) TakeMark(id message.SessionID) (mark Mark, err error) {
	queues := m.queuesOf(id)
	if len(queues) == 0 {
		return mark, ErrNoSession
	}
	for _, q := range queues {
		q.listUnstored() // gives them their positions
		q.lock()
		err = cmp.Or(err, q.loadExtent())
		mark.Stored = max(mark.Stored, q.ledger.endSeq())
		q.mu.Unlock()
	}
	mark.Unstored, mark.Run = memoryBase+m.lastPosition.Load(), m.cfg.Txns.Run()
	return mark, err
}

func (m *Manager) isMarked(mark *Mark, position uint64) bool {
	switch {
	case mark == nil:
		return true
	case position >= memoryBase:
		return mark.Run == m.cfg.Txns.Run() && position < mark.Unstored
	}
	return position != 0 && position < mark.Stored
}

// CountLater counts the messages of a session that a mark does not cover.
func (m *Manager) CountLater(id message.SessionID, mark Mark) (waiting, inFlight int, err error) {
	count := func(w WaitingMessage) bool {
		switch {
		case m.isMarked(&mark, w.Position):
		case w.InFlight:
			inFlight++
		default:
			waiting++
		}
		return true
	}
	err = m.Messages(id, mark.Stored, msgstore.Inspection{}, count)
	for i, q := range m.queuesOf(id) {
		if i > 0 { // Messages omits the queues of further connections
			for _, w := range q.listUnstored() {
				count(w)
			}
		}
	}
	return waiting, inFlight, err
}
