package outbox

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Offer carries one message to the queues of one node.
type Offer struct {
	Kind    Kind
	Message *message.Message
	// Entries has several elements only for ToSession.
	Entries []Offered
}

// Offered is the entry for one queue. InDoubt says that an earlier offer may have arrived.
type Offered struct {
	msgstore.Entry
	// Follows is the previous entry of the outbox, if that has no answer yet.
	Follows ticket.ID
}

// Answer is the result of an Offer.
type Answer byte

// The answers.
const (
	// Accepted: the receiver is responsible for all entries.
	Accepted Answer = iota
	// Refused: the offer has had no effect.
	Refused
	// Unknown: the receiver may have some of the entries.
	Unknown
)

// AppendHeader appends everything but the message.
func (o *Offer) AppendHeader(b []byte) []byte {
	b = fields.AppendNumbers(b, uint64(o.Kind), uint64(len(o.Entries)))
	for i := range o.Entries {
		b = o.Entries[i].Follows.AppendBinary(msgstore.AppendEntry(b, &o.Entries[i].Entry))
	}
	return b
}

// ReadKind returns the Kind in the result of AppendHeader.
func ReadKind(header []byte) Kind { return Kind((&fields.Reader{Rest: header}).Number()) }

// Decode reverses AppendHeader. The offer has to be empty.
func (o *Offer) Decode(header []byte, m *message.Message) error {
	r := fields.Reader{Rest: header}
	o.Kind, o.Message = Kind(r.Number()), m
	for n := r.Count(); n > 0 && r.Err == nil; n-- {
		e := o.addEntry()
		e.Entry = msgstore.ReadEntry(&r)
		e.Follows = ticket.ReadID(&r)
		if e.Ticket.IsZero() {
			r.Fail()
		}
	}
	return r.Err
}

// addEntry appends an empty entry, to be filled in place because entries are large.
func (o *Offer) addEntry() *Offered {
	n := len(o.Entries)
	o.Entries = slices.Grow(o.Entries, 1)[:n+1]
	return &o.Entries[n]
}

// Reset empties the offer, and keeps the memory of its entries.
func (o *Offer) Reset() {
	clear(o.Entries)
	o.Message, o.Entries = nil, o.Entries[:0]
}

// Parcel is one offer on its way, with the outboxes that wait for its answer. A message for many sessions on one node crosses the link
// once, in one Parcel.
type Parcel struct {
	node    message.NodeID
	senders []sender
	// isShared: further entries for the same message may join.
	isShared bool
	// Most parcels have one entry, which then needs no allocation of its own.
	oneSender [1]sender
}

// sender is an outbox with the entry that it offers. The other fields are those of Offered.
type sender struct {
	box     *box
	item    *disklist.Item
	follows ticket.ID
	inDoubt bool
}

// maxParcelEntries limits the size of a frame.
const maxParcelEntries = 256

// addToParcel adds an entry to the last offer for its node if that has the same message. Entries that have failed before travel
// alone, because one refusal fails the whole offer.
func (m *Manager) addToParcel(s sender) {
	b := s.box
	isShared := b.target.Kind == ToSession && b.pause == 0 && s.item.Entry.Job.Since == 0
	var p *Parcel
	for _, last := range slices.Backward(m.parcels) {
		if last.node == b.node {
			p = last
			break
		}
	}
	if p == nil || !isShared || !p.isShared || p.senders[0].item.Message != s.item.Message || len(p.senders) == maxParcelEntries {
		p = &Parcel{node: b.node, isShared: isShared}
		p.senders = p.oneSender[:0]
		m.parcels = append(m.parcels, p)
	}
	p.senders = append(p.senders, s)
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
		if slices.Contains(full, p.node) || !m.sendParcel(tx, p) {
			full = append(full, p.node)
			p.applyAnswer(tx, Refused)
		}
	}
	clear(m.parcels)
	m.parcels = m.parcels[:0]
}

func (m *Manager) sendParcel(tx *txn.Tx, p *Parcel) (isSent bool) {
	o, first := &m.offer, &p.senders[0]
	defer o.Reset()
	o.Kind, o.Message = first.box.target.Kind, first.item.Message
	for _, s := range p.senders {
		e := o.addEntry()
		e.Entry = s.item.Entry
		e.InDoubt, e.Follows = s.inDoubt, s.follows
	}
	return m.cfg.Network.SendOffer(p.node, o, tx.LateWaker(), p)
}

func (p *Parcel) txns() *txn.Manager { return p.senders[0].box.m.cfg.Txns }

// Answer reports the result of the offer. It must be called outside of a transaction.
func (p *Parcel) Answer(a Answer, w wake.Waker) {
	tx := p.txns().Begin(w)
	defer tx.Commit()
	p.applyAnswer(tx, a)
}

// AcceptAll is Answer with Accepted for as many of the first parcels as fit into one transaction. It returns their number, which is at
// least 1.
func AcceptAll(parcels []*Parcel, w wake.Waker) (n int) {
	txns := parcels[0].txns() // those of a stand-in have another one
	tx := txns.Begin(w)
	defer tx.Commit()
	for entries := 0; n < len(parcels) && entries < txn.VisitsPerTx && parcels[n].txns() == txns; {
		entries += len(parcels[n].senders)
		parcels[n].applyAnswer(tx, Accepted)
		n++
	}
	return n
}

func (p *Parcel) applyAnswer(tx *txn.Tx, a Answer) {
	for _, s := range p.senders {
		s.box.onAnswer(tx, s.item, a)
	}
}
