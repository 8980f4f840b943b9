package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// If a session moves while an offer is being stored, the sender keeps the entry in its outbox, and offers it to the new owner too. The
// entry is then in an outbox and in a queue. If the session ends now, both would count the loss, but only the sender should. The queues
// therefore remember such entries until the second offer has arrived. They do so only in memory: a node that forgets one counts a loss
// twice, but no loss is ever missed.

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

// findReoffered returns the reoffered entries of the queue. Nearly all queues have none, so the Manager keeps them. The caller has
// locked q.mu.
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

// mergeReoffered takes over the flag that flagReoffered has set. If any version of an entry lacks it, the second offer has arrived, and
// no outbox accounts for the entry any more.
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
