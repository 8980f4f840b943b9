package router

import (
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ReceiveEnvelopes implements peer.Receiver. Consecutive offers for queues and groups share a transaction.
func (r *Router) ReceiveEnvelopes(from peer.Identity, list []peer.ReceivedEnvelope, w wake.Waker) {
	for len(list) > 0 {
		if r.receiveAlone(from, &list[0], w) {
			list = list[1:]
			continue
		}
		b := r.bursts.Get().(*offerBurst)
		list = b.collect(from, list)
		b.commit(from.Node, w)
	}
}

// receiveAlone handles an envelope, and returns true, unless it belongs in an offerBurst.
func (r *Router) receiveAlone(from peer.Identity, f *peer.ReceivedEnvelope, w wake.Waker) bool {
	switch {
	case isQueuedOffer(f):
		return false
	case f.Message != nil:
		r.receiveForClean(from, f, w)
	case isFullAnnouncement(f.Header):
		r.answerFrame(from.Name, f.Done, r.receiveFullFilters(from.Node, f.Header))
	case isMissedNote(f.Header):
		r.answerFrame(from.Name, f.Done, r.endReaders(f.Header))
	default:
		r.answerFrame(from.Name, f.Done, r.groups.ReceiveNotes(from.Node, f.Header, w))
	}
	return true
}

// isQueuedOffer reports whether an envelope has entries that need a transaction.
func isQueuedOffer(f *peer.ReceivedEnvelope) bool {
	return f.Message != nil && outbox.ReadKind(f.Header) != outbox.ToCleanSessions
}

// offerBurst has the offers of one transaction, until they are answered. Each offer gets its own answer.
type offerBurst struct {
	r          *Router
	offers     []receivedOffer // the elements beyond its length keep their memory for entries
	answerFunc txn.Done        // bound once, because binding allocates
}

type receivedOffer struct {
	outbox.Offer
	done    func(peer.Code)
	refused int // number of entries
}

// collect takes the first offers of a list, and returns the rest.
func (b *offerBurst) collect(from peer.Identity, list []peer.ReceivedEnvelope) []peer.ReceivedEnvelope {
	for entries := 0; len(list) > 0 && isQueuedOffer(&list[0]) && entries < txn.VisitsPerTx; {
		f, n := &list[0], len(b.offers)
		list = list[1:]
		b.offers = slices.Grow(b.offers, 1)
		o := &b.offers[:n+1][n]
		switch err := o.Decode(f.Header, f.Message); {
		case err != nil:
			o.Reset()
			b.r.answerFrame(from.Name, f.Done, err)
		case b.r.lacksAnyQueue(&o.Offer):
			o.Reset()
			f.Done(peer.CodeNoSession)
		default:
			o.done, b.offers = f.Done, b.offers[:n+1]
			entries += len(o.Entries)
		}
	}
	return list
}

// commit adds the entries to the queues of this node. An entry for a session that is not here is refused and never forwarded, because
// its sender still has it.
func (b *offerBurst) commit(from message.NodeID, w wake.Waker) {
	if len(b.offers) == 0 {
		b.r.bursts.Put(b)
		return
	}
	txns := b.r.cfg.Txns
	txns.AwaitRoom(w)
	tx := txns.Begin(w)
	defer tx.Commit()
	for i := range b.offers {
		o := &b.offers[i]
		for k := range o.Entries {
			if b.r.receiveEntry(tx, from, &o.Offer, &o.Entries[k]) != nil {
				o.refused++
			}
		}
	}
	tx.Answer(b.answerFunc)
}

// answer answers all offers with the outcome of their batch. CodeNoSession means that an offer has changed nothing.
func (b *offerBurst) answer(err error, _ wake.Waker) {
	for i := range b.offers {
		o := &b.offers[i]
		switch {
		case o.refused == len(o.Entries):
			o.done(peer.CodeNoSession)
		case o.refused > 0 || err != nil:
			o.done(peer.CodeError)
		default:
			o.done(b.r.confirmOffer(&o.Offer))
		}
		o.Reset()
		o.done, o.refused = nil, 0
	}
	b.offers = b.offers[:0]
	b.r.bursts.Put(b)
}

// lacksAnyQueue reports whether an offer for several sessions has to be refused as a whole. After a partial refusal the sender would have
// to treat all entries as in doubt.
func (r *Router) lacksAnyQueue(o *outbox.Offer) bool {
	for i := 0; len(o.Entries) > 1 && i < len(o.Entries); i++ {
		to := o.Entries[i].To
		id := message.SessionID{Mountpoint: o.Message.Mountpoint, ClientID: to.ClientID}
		if r.findOwnSession(id, to) == nil || !r.cfg.Queues.HasQueue(id) {
			return true
		}
	}
	return false
}

// findMoved returns the entries whose sessions have left while an offer was being stored. Such an owner may have read a replica without the
// entry, so the sender has to offer it there before any later one. A job stays, because a second version would need a search if its member ends.
func (r *Router) findMoved(o *outbox.Offer) (moved []*outbox.Offered) {
	if o.Kind != outbox.ToSession {
		return nil
	}
	for i := range o.Entries {
		e := &o.Entries[i]
		s, ok := r.cfg.Metadata.Session(message.SessionID{Mountpoint: o.Message.Mountpoint, ClientID: e.To.ClientID})
		if ok && e.Job.Since == 0 && s.Owner != r.cfg.Self && !isLaterSession(s, e.To) {
			moved = append(moved, e)
		}
	}
	return moved
}

// confirmOffer returns the answer to an offer whose entries are durable.
func (r *Router) confirmOffer(o *outbox.Offer) peer.Code {
	moved := r.findMoved(o)
	if len(moved) == 0 {
		return peer.CodeAccepted
	}
	for _, e := range moved {
		r.cfg.Queues.ExpectOfferAgain(message.SessionID{Mountpoint: o.Message.Mountpoint, ClientID: e.To.ClientID}, e.Ticket.ID)
	}
	return peer.CodeError
}

// findOwnSession returns nil unless this node may accept an entry for a session.
func (r *Router) findOwnSession(id message.SessionID, to msgstore.Address) *state.Session {
	s, ok := r.cfg.Metadata.Session(id)
	if ok && s.Owner == r.cfg.Self && !isLaterSession(s, to) && !r.cfg.Metadata.Stage().HasGivenUpView() && r.cfg.Cluster.AcceptsOffers() {
		return s
	}
	return nil
}

func (r *Router) receiveEntry(tx *txn.Tx, from message.NodeID, o *outbox.Offer, e *outbox.Offered) error {
	tx.Issuer().Observe(e.Ticket.Time)
	if o.Kind == outbox.ToGroups {
		if !r.cfg.Cluster.AcceptsOffers() { // the sender may still take the job back on the word of the replica
			return queue.ErrNoSession
		}
		return r.groups.Receive(tx, from, &msgstore.Stored{Message: o.Message, Entry: e.Entry})
	}
	id := message.SessionID{Mountpoint: o.Message.Mountpoint, ClientID: e.To.ClientID}
	s := r.findOwnSession(id, e.To)
	if s == nil {
		return queue.ErrNoSession
	}
	err := r.cfg.Txns.Admit()
	// A full disk takes jobs, because their backlog may be what fills it. The member's window limits how many exist at a time, but not
	// the garbage that they leave. So the sender has to wait when that has exhausted the disk.
	drainsBacklog := e.Job.Since != 0 && errors.Is(err, msgstore.ErrDiskFull) && !errors.Is(err, msgstore.ErrDiskExhausted)
	if err != nil && !drainsBacklog {
		return err
	}
	d := queue.DeliveryOf(o.Message, &e.Entry)
	if !e.InDoubt { // no former owner has received it
		d.Stamp = s.Stamp.Time
	}
	d.IsReceived = e.Group == "" && r.hasReceived(o.Message, id, group.Key{})
	d.Ticket, d.Follows = e.Ticket, e.Follows
	d.HasSources = e.Group == "" && len(s.Sources) > 0
	if e.Job.Since != 0 {
		err = r.groups.EnqueueJob(tx, from, id, &d)
	} else if err = r.cfg.Queues.Enqueue(tx, new(queue.Place), id, &d); err == nil {
		r.counters.matchesLocal.Inc()
	}
	if errors.Is(err, queue.ErrRepeated) {
		tx.Confirm() // the first offer may not be durable yet
	} else if !errors.Is(err, queue.ErrFull) {
		return err
	}
	return nil
}

// receiveForClean delivers an offered message to the clean sessions that existed when it was published.
func (r *Router) receiveForClean(from peer.Identity, f *peer.ReceivedEnvelope, w wake.Waker) {
	var o outbox.Offer
	if err := o.Decode(f.Header, f.Message); err != nil || len(o.Entries) != 1 {
		r.answerFrame(from.Name, f.Done, fields.ErrMalformed)
		return
	}
	e := &o.Entries[0]
	r.cleanMu.Lock()
	isRepeated := r.seenByClean.Has(e.Ticket.ID)
	r.seenByClean.Add(e.Ticket)
	r.cleanMu.Unlock()
	if isRepeated {
		f.Done(peer.CodeAccepted)
		return
	}
	if isLate := r.former.recordMessage(f.Message, e.To.Index()); isLate { // it may have been acknowledged, so it must not be refused
		r.counters.yields.Count(metrics.DisorderNodeMissing)
	}
	mayRepeat := e.InDoubt || e.Ticket.Time < r.startedAt // a stand-in may have offered it to the previous process
	r.receivePublish(from.Name, &peer.Publish{Message: f.Message, Applied: e.To.Index(), Waker: w}, mayRepeat, f.Done)
}
