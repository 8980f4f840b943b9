package router

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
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
