package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Page is what one store has of a queue, within a span of ticket time. A queue moves to another node as a series of pages: the former
// owner calls Export, the new owner calls Merge with each page, and DeleteExported ends the move.
type Page struct {
	Span ticket.Span
	// Seen has the tickets within Span that the queue has or had. A ticket that is in Seen and not in Entries is done.
	Seen ticket.Set
	// Entries are in the order of their tickets. To.Stamp of an entry is its Delivery.Stamp, and for InDoubt see reoffered. Export omits
	// large messages; see ListNeeded.
	Entries []Stored
	// IsLast: no ticket is later than Span.
	IsLast bool
	// Token changes whenever the queue may have changed between two pages.
	Token uint64
	// IsSplitBrain: the client may have exchanged packets with one store that the other does not know of.
	IsSplitBrain bool

	// Inbound are the QoS 2 messages without a PUBREL, as of the connection with the stamp ConnectedAt. Only the first page has them.
	Inbound     map[uint16]msgstore.Inbound
	ConnectedAt uint64
	History     History
}

// PageEntries is the usual limit for the entries of a Page. Each page makes its receiver wait for the disk once.
const PageEntries = 2000

// ErrChanged means that a queue has changed since its first page was exported.
var ErrChanged = errors.New("the queue has changed during the transfer")

// Export returns the page of a queue that follows a time. It closes the connection, and the queue stays unchanged from now on,
// until it is opened again or deleted. isTheirs is called under the queue's lock, and reports whether the session still belongs to
// the node that asks; otherwise the error is ErrNotOwner.
func (m *Manager) Export(ctx context.Context, id message.SessionID, after ticket.Time, limit int, isTheirs func() bool) (Page, error) {
	q := m.Get(id)
	if q == nil || !q.stored {
		if m.closed.Load() {
			return Page{}, ErrClosed
		}
		return Page{Span: ticket.Span{After: after, Until: after}, IsLast: true}, nil
	}
	x := export{q, isTheirs}
	if err := x.freezeQueue(); err != nil {
		return Page{}, err
	}
	p, err := x.readPage(after, limit)
	if err == nil && after == 0 { // an inbound record must not outlive the entries of its batch
		err = q.flush(ctx)
	}
	q.flagReoffered(&p)
	return p, err
}

// isBeingDrained reports whether the messages are moving to another node. The caller has locked q.mu.
func (q *Queue) isBeingDrained() bool { return q.move.token != 0 }

// export is one request of a session's new owner.
type export struct {
	q        *Queue
	isTheirs func() bool
}

// freezeQueue closes the connections, and keeps the queue from changing. It does nothing new if the queue is frozen already.
func (x export) freezeQueue() error {
	q := x.q
	if q.shared.Load() != nil && x.isTheirs() {
		if err := q.shared.Load().closeConnections(packet.SessionTakenOver); err != nil && !q.isClosed() {
			return err
		}
	}
	q.lock()
	if q.closed || !x.isTheirs() {
		q.mu.Unlock()
		return ErrNotOwner
	}
	q.move.token = cmp.Or(q.move.token, rand.Uint64()|1)
	a := q.detachConsumer()
	q.stopTimers()
	q.mu.Unlock()
	a.close(packet.SessionTakenOver)
	return nil
}

func (x export) readPage(after ticket.Time, limit int) (p Page, err error) {
	q := x.q
	q.lock()
	defer q.mu.Unlock()
	if q.closed || !q.isBeingDrained() {
		return p, ErrNotOwner
	}
	if err := errors.Join(q.loadExtent(), q.loadInbound()); err != nil {
		return p, err
	}
	rest := ticket.Span{After: after, Until: max(after, q.ledger.seen.Latest())}
	p.Entries, p.Span, err = q.newLister().readSpan(rest, limit)
	p.Seen = q.ledger.seen.Within(p.Span)
	p.IsLast = p.Span == rest
	p.Token = q.move.token
	p.IsSplitBrain = q.m.cfg.Failover.HadSplitBrain(q.id)
	p.History = q.history()
	if after == 0 {
		q.rememberInbound()
		p.Inbound, p.ConnectedAt = map[uint16]msgstore.Inbound{}, q.ledger.connectedAt
		for _, m := range q.inbound.byID.all() {
			if m.stored {
				p.Inbound[m.pid] = m.record()
			}
		}
	}
	return p, err
}

// DeleteExported deletes a queue of which the owner has merged all pages with a token. See Export for isTheirs.
func (m *Manager) DeleteExported(id message.SessionID, token uint64, isTheirs func() bool) error {
	q, cause := m.Get(id), endMoved
	if q == nil {
		return nil
	}
	if !q.stored { // its messages were not exported and are lost
		cause = endReplaced
	}
	isDue := func() bool {
		isUnchanged := token != 0 && token == q.move.token
		return isTheirs() && (isUnchanged || !q.stored)
	}
	q.commit(func(tx *txn.Tx) { // first, because the groups take the jobs of a missing queue for finished
		if m.groups != nil && cause == endMoved && !q.closed && isDue() {
			m.groups.OnHandedOver(tx, id)
		}
	})
	if !q.endSessionIf(isDue, packet.SessionTakenOver, cause) {
		return ErrChanged
	}
	return nil
}

// DeleteMoved deletes the queue of a session that has another owner, which does not fetch it: the client has begun a new session
// there. The messages end as after a clean start here. See Export for isTheirs.
func (m *Manager) DeleteMoved(id message.SessionID, isTheirs func() bool) bool {
	q := m.Get(id)
	return q != nil && q.endSessionIf(isTheirs, packet.SessionTakenOver, endReplaced)
}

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
