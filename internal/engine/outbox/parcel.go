package outbox

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// parcel is an offer with the outboxes that wait for its answer.
type parcel struct {
	Offer
	node    message.NodeID
	senders []sender
	// isShared: further entries for the same message may join.
	isShared bool
	// Most parcels have one entry, which then needs no allocation of its own.
	oneEntry  [1]Offered
	oneSender [1]sender
}

type sender struct {
	box  *box
	item *disklist.Item
}

// maxParcelEntries limits the size of a frame.
const maxParcelEntries = 256

// addToParcel adds an entry to the last offer for its node if that has the same message. Entries that have failed before travel
// alone, because one refusal fails the whole offer.
func (m *Manager) addToParcel(b *box, it *disklist.Item, e Offered) {
	isShared := b.target.Kind == ToSession && b.pause == 0 && e.Job.Since == 0
	var p *parcel
	for _, last := range slices.Backward(m.parcels) {
		if last.node == b.node {
			p = last
			break
		}
	}
	if p == nil || !isShared || !p.isShared || p.Message != it.Message || len(p.Entries) == maxParcelEntries {
		p = &parcel{Offer: Offer{Kind: b.target.Kind, Message: it.Message}, node: b.node, isShared: isShared}
		p.Entries, p.senders = p.oneEntry[:0], p.oneSender[:0]
		m.parcels = append(m.parcels, p)
	}
	p.Entries, p.senders = append(p.Entries, e), append(p.senders, sender{b, it})
}

// FinishTx sends the outboxes that the transaction has touched. It implements txn.Finisher.
func (m *Manager) FinishTx(tx *txn.Tx) {
	for next := 0; next < len(m.due); {
		for next < len(m.due) {
			b := m.due[next]
			b.isDue = false
			b.advance(tx)
			b.returnMemory(tx)
			next++
		}
		m.sendParcels(tx)
	}
	for _, b := range m.due {
		b.updateIndexes()
	}
	clear(m.due)
	m.due = m.due[:0]
}

func (m *Manager) sendParcels(tx *txn.Tx) {
	var full []message.NodeID // a later offer must not overtake one that was not sent
	for _, p := range m.parcels {
		if slices.Contains(full, p.node) || !m.cfg.Network.SendOffer(p.node, &p.Offer, tx.LateWaker(), p.receiveAnswer) {
			full = append(full, p.node)
			p.applyAnswer(tx, Refused)
		}
	}
	clear(m.parcels)
	m.parcels = m.parcels[:0]
}

func (p *parcel) receiveAnswer(a Answer, w wake.Waker) {
	tx := p.senders[0].box.m.cfg.Txns.Begin(w)
	defer tx.Commit()
	p.applyAnswer(tx, a)
}

func (p *parcel) applyAnswer(tx *txn.Tx, a Answer) {
	for _, s := range p.senders {
		s.box.onAnswer(tx, s.item, a)
	}
}
