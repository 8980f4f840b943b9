package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// If a session moves while an offer is being stored, the sender keeps the entry, and offers it to the new owner too. Should the session
// end first, the sender counts the loss, so a queue must not. The queues therefore remember such entries until the second offer
// has arrived. They do so in memory: a node that forgets one counts a loss twice, and never misses it.

// reoffered are the entries of a queue for which an outbox still accounts. Guarded by Queue.mu.
type reoffered map[ticket.ID]struct{}

// ExpectOfferAgain records that the sender of an entry is about to be told to keep it.
func (m *Manager) ExpectOfferAgain(id message.SessionID, entry ticket.ID) {
	q := m.Get(id)
	if q == nil || !q.stored {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.addReoffered(entry)
	}
}

// findReoffered returns nil for nearly all queues. The caller has locked q.mu.
func (q *Queue) findReoffered() reoffered {
	found, _ := q.m.reoffered.Load(q)
	entries, _ := found.(reoffered)
	return entries
}

func (q *Queue) addReoffered(id ticket.ID) {
	entries := q.findReoffered()
	if entries == nil {
		entries = reoffered{}
		q.m.reoffered.Store(q, entries)
	}
	entries[id] = struct{}{}
}

// flagReoffered sets InDoubt for these entries of an exported page. It follows the flush of the first page, by which time
// every offer has been answered.
func (q *Queue) flagReoffered(p *Page) {
	q.mu.Lock()
	defer q.mu.Unlock()
	entries := q.findReoffered()
	for i := range p.Entries {
		e := &p.Entries[i].Entry
		_, e.InDoubt = entries[e.Ticket.ID]
	}
}

// mergeReoffered reads that flag. An outbox accounts for an entry only until some queue has it without the flag.
func (g *merger) mergeReoffered(pair ticket.Pair, theirs *msgstore.Entry) {
	switch {
	case !theirs.InDoubt:
		delete(g.reoffered, theirs.Ticket.ID)
	case pair.Ours == ticket.Unseen:
		g.q.addReoffered(theirs.Ticket.ID)
	}
}

// dropReoffered removes these entries from a queue that has ended, before its losses are counted. The caller has locked q.mu.
func (end ending) dropReoffered() {
	q := end.q
	var seqs []uint64
	for id := range q.findReoffered() {
		seqs = append(seqs, sequenceOf(id.Time, q.ledger.seen.Index(id.Run)))
	}
	if len(seqs) == 0 {
		return
	}
	slices.Sort(seqs)
	list, err := q.readMessages(seqs)
	q.m.logCommit(err)
	q.takeStored(list, func(*entry) bool { return true })
}
