package outbox

import (
	"github.com/mqadmin/mqadmin/internal/base/fields"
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

// DecodeOffer reverses AppendHeader.
func DecodeOffer(header []byte, m *message.Message) (*Offer, error) {
	r := fields.Reader{Rest: header}
	o := &Offer{Kind: Kind(r.Number()), Message: m}
	for n := r.Count(); n > 0 && r.Err == nil; n-- {
		e := Offered{msgstore.ReadEntry(&r), ticket.ReadID(&r)}
		o.Entries = append(o.Entries, e)
		if e.Ticket.IsZero() {
			r.Fail()
		}
	}
	return o, r.Err
}
