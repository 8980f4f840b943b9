package router

import (
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func (r *Router) receiveEnvelope(from peer.Identity, f *peer.Envelope, done func(peer.Code)) {
	if f.Message == nil && len(f.Header) > 0 && f.Header[0] == noteFullFilters {
		r.answerFrame(from.Name, done, r.receiveFullFilters(from.Node, f.Header[1:]))
		return
	}
	if f.Message == nil {
		r.answerFrame(from.Name, done, r.groups.ReceiveNotes(from.Node, f.Header, f.Waker))
		return
	}
	o, err := outbox.DecodeOffer(f.Header, f.Message)
	if err != nil {
		r.answerFrame(from.Name, done, err)
		return
	}
	r.receiveOffer(from.Node, o, f.Waker, done)
}

// receiveOffer adds the entries of an offer to the queues of this node. An entry for a session that is not here is refused and never
// forwarded, because its sender still has it. CodeNoSession means that nothing has changed.
func (r *Router) receiveOffer(from message.NodeID, o *outbox.Offer, w wake.Waker, done func(peer.Code)) {
	if o.Kind == outbox.ToCleanSessions && len(o.Entries) == 1 {
		r.receiveForClean(from, o.Message, &o.Entries[0], w, done)
		return
	}
	// After a partial refusal the sender would have to treat all entries as in doubt.
	if len(o.Entries) > 1 && slices.ContainsFunc(o.Entries, func(e outbox.Offered) bool {
		id := message.SessionID{Mountpoint: o.Message.Mountpoint, ClientID: e.To.ClientID}
		return !r.ownsSession(id, e.To) || !r.cfg.Queues.HasQueue(id)
	}) {
		done(peer.CodeNoSession)
		return
	}
	r.cfg.Txns.AwaitRoom(w)
	tx := r.cfg.Txns.Begin(w)
	defer tx.Commit()
	refused := 0
	for i := range o.Entries {
		if r.receiveEntry(tx, from, o, &o.Entries[i]) != nil {
			refused++
		}
	}
	tx.Answer(func(err error, _ wake.Waker) {
		switch {
		case refused == len(o.Entries):
			done(peer.CodeNoSession)
		case refused > 0 || err != nil:
			done(peer.CodeError)
		default:
			done(r.confirmOffer(o))
		}
	})
}

// findMoved returns the entries whose sessions have left while an offer was being stored. Such an owner may have read a replica without the
// entry, so the sender has to offer it there before any later one. A job stays, because a second version would need a probe if its member ends.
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

func (r *Router) ownsSession(id message.SessionID, to msgstore.Address) bool {
	s, ok := r.cfg.Metadata.Session(id)
	return ok && s.Owner == r.cfg.Self && !isLaterSession(s, to) && !r.cfg.Metadata.HasGivenUpView() && r.cfg.Cluster.AcceptsOffers()
}

func (r *Router) receiveEntry(tx *txn.Tx, from message.NodeID, o *outbox.Offer, e *outbox.Offered) error {
	tx.Issuer().Observe(e.Ticket.Time)
	if o.Kind == outbox.ToGroups {
		return r.groups.Receive(tx, from, &msgstore.Stored{Message: o.Message, Entry: e.Entry})
	}
	id := message.SessionID{Mountpoint: o.Message.Mountpoint, ClientID: e.To.ClientID}
	if !r.ownsSession(id, e.To) {
		return queue.ErrNoSession
	}
	err := r.cfg.Txns.Admit()
	if err != nil {
		return err
	}
	d := queue.DeliveryOf(o.Message, &e.Entry)
	if s, ok := r.cfg.Metadata.Session(id); ok && !e.InDoubt { // no former owner has received it
		d.Stamp = s.Stamp.Time
	}
	d.IsReceived = e.Group == "" && r.hasReceived(o.Message, id, group.Key{})
	d.Ticket, d.Follows = e.Ticket, e.Follows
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
func (r *Router) receiveForClean(from message.NodeID, m *message.Message, e *outbox.Offered, w wake.Waker, done func(peer.Code)) {
	r.cleanMu.Lock()
	isRepeated := r.seenByClean.Has(e.Ticket.ID)
	r.seenByClean.Add(e.Ticket)
	r.cleanMu.Unlock()
	if isRepeated {
		done(peer.CodeAccepted)
		return
	}
	mayRepeat := e.InDoubt || e.Ticket.Time < r.startedAt // a stand-in may have offered it to the previous process
	r.receivePublish(from.String(), &peer.Publish{Message: m, Applied: e.To.Index(), Waker: w}, mayRepeat, done)
}
