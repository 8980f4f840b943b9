package queue

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file replaces the Queue of a session whose messages stay on disk: when the session returns to this node, and
// when memory and disk may disagree. Whatever fails, a Queue stands for those messages afterwards. Without one the
// next owner would take the queue for empty.

// ErrReplacing means that the queue of a session is being replaced, and can be asked again in a moment.
var ErrReplacing = errors.New("the queue is being opened")

// replacement is the time between the closing of a former queue and the registration of its successor. Its zero value
// stands for a session without a former queue.
type replacement struct {
	former *Queue
	// The numbers of messages that the former queue has on disk, and that it has dropped.
	messages int
	dropped  uint64
}

// closeFormerQueue closes the queue that an expected session had on this node. Its inbound packet identifiers are
// deleted if the client has used other nodes since, and so are the messages up to the position copied.
// endReplacement has to follow, also after an error.
func (m *Manager) closeFormerQueue(id message.SessionID, copied msgstore.Position) (r replacement, err error) {
	q, isReload := m.takeFormerQueue(id)
	if r.former = q; q == nil {
		return r, nil
	}
	reason := packet.SessionTakenOver
	if isReload {
		reason = packet.ImplementationSpecificError
	}
	err = q.shared.Load().closeConnections(reason)
	if q.stored && !isReload {
		_, failed := q.deleteInbound()
		err = errors.Join(err, failed)
		if failed := q.prepareCopiedReturn(copied); !errors.Is(failed, ErrNotOwner) { // it has ended
			err = errors.Join(err, failed)
		}
	}
	q.saveChanges()
	a, first := q.close()
	if !first {
		<-q.unregistered.Done() // another goroutine deletes it; its writes precede those of the next queue
		m.endReplacement(r, true)
		return replacement{}, err
	}
	// Messages being enqueued have their sequence numbers and must be on disk before the
	// next queue reads where to continue.
	if q.stored {
		err = errors.Join(err, q.flush(context.Background()))
		q.lock()
		r.messages, r.dropped = q.countMessages(), q.drops.total()
		q.mu.Unlock()
	}
	q.unregistered.Close()
	a.close(reason)
	return r, err
}

// takeFormerQueue removes the former queue from an expected session, and returns it or nil.
func (m *Manager) takeFormerQueue(id message.SessionID) (q *Queue, isReload bool) {
	s := m.shardOf(id)
	s.Lock()
	defer s.Unlock()
	e := s.expected[id]
	if e == nil || e.formerQueue == nil {
		return nil, false
	}
	if s.replacing == nil {
		s.replacing = map[message.SessionID]int{}
	}
	s.replacing[id]++
	q, e.formerQueue = e.formerQueue, nil
	return q, e.isReload
}

// endReplacement ends r. Without a successor, it puts a queue that has read nothing yet in the place of the former one.
func (m *Manager) endReplacement(r replacement, hasSuccessor bool) {
	if r.former == nil {
		return
	}
	var q *Queue
	if !hasSuccessor && r.former.stored {
		r.former.lock()
		q = m.newStoredQueue(r.former.sessionRecord())
		r.former.mu.Unlock()
		q.backlog.onDisk = r.messages
	}
	id := r.former.id
	s := m.shardOf(id)
	s.Lock()
	defer s.Unlock()
	if s.replacing[id]--; s.replacing[id] == 0 {
		delete(s.replacing, id)
	}
	switch e := s.expected[id]; {
	case q == nil || s.queues[id] != nil || e != nil && e.formerQueue != nil:
	case e != nil:
		e.formerQueue = q
	default:
		s.queues[id] = q
	}
}

// reloadQueue discards what is in memory of a queue, after a batch has failed that may or may not be on disk. It
// closes the connection. The session is expected afterwards, so Open has to follow.
func (m *Manager) reloadQueue(id message.SessionID) {
	m.expect(id, true)
	r, _ := m.closeFormerQueue(id, 0) // it fails while the store does, and Open then reads what the disk has
	m.endReplacement(r, false)
}

// findForHandOver is Get, but fails with ErrReplacing if the session may have messages here that no queue in the table has.
func (m *Manager) findForHandOver(id message.SessionID) (*Queue, error) {
	s := m.shardOf(id)
	s.RLock()
	defer s.RUnlock()
	if s.replacing[id] > 0 || s.expected[id] != nil {
		return nil, ErrReplacing
	}
	return s.queues[id], nil
}
