package queue

import (
	"fmt"
	"runtime"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// An exported Page omits its large messages. The owner of the session often has them already, for another session, or is
// done with their entries.

// ListNeeded returns the omitted messages without which a page cannot be merged into the queue of a session.
func (m *Manager) ListNeeded(id message.SessionID, p *Page) (needed []message.Reference, err error) {
	q := m.Get(id)
	if q == nil || !q.stored {
		return nil, ErrNoSession
	}
	q.lock()
	defer q.mu.Unlock()
	if err := q.prepareChange(); err != nil {
		return nil, err
	}
	for i := range p.Entries {
		if s := &p.Entries[i]; q.needsMessage(s) {
			needed = append(needed, s.Omitted)
		}
	}
	return needed, nil
}

// needsMessage reports whether an entry of another store lacks a message that its merge depends on. If the queue has seen the
// ticket, it either has the message or is done with it. The caller has locked q.mu.
func (q *Queue) needsMessage(s *Stored) bool {
	mayNeedRelease := s.Entry.QoS == 2 && s.Entry.PacketID != 0
	return s.Message == nil && (mayNeedRelease || !q.ledger.seen.Has(s.Entry.Ticket.ID))
}

// Fill gives the entries of a page those of the messages that they have omitted.
func (p *Page) Fill(messages map[message.ID]*message.Message) {
	for i := range p.Entries {
		if s := &p.Entries[i]; s.Message == nil && messages[s.Omitted.ID] != nil {
			s.Message, s.Omitted = messages[s.Omitted.ID], message.Reference{}
		}
	}
}

// FindLoaded returns a large stored message if it is in memory, and nil otherwise.
func (m *Manager) FindLoaded(id message.ID) *message.Message { return m.cfg.Store.FindLoaded(id) }

// ReadMessage returns a large message that is in any queue of this store, or nil.
func (m *Manager) ReadMessage(id message.ID) (*message.Message, error) {
	msg, err := m.cfg.Store.ReadMessage(id)
	if err != nil {
		return nil, fmt.Errorf("could not read message %s: %w", id, err)
	}
	return msg, nil
}

// preload reads a page without any lock. Until release is called, a transaction finds its large messages in memory. That
// transaction also reports an error of the store.
func (q *Queue) preload(from uint64, limit int) (release func()) {
	page, _ := q.m.cfg.Store.ReadQueue(q.id, from, limit)
	return func() {
		runtime.KeepAlive(page)
		page = nil
	}
}
