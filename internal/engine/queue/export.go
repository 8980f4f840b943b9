package queue

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"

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
