package msgstore

import (
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

type (
	// Job has the fields that only a message of a shared group needs.
	Job = storedjob.Job
	// Death says why a group has given up a job.
	Death = storedjob.Death
	// Failure describes the last failed attempt of a job.
	Failure = storedjob.Failure
	// Request is what a member has asked for during an attempt.
	Request = storedjob.Request
)

// Bits of the state byte of a record.
const (
	stateMask    = 0x03
	stateTicket  = 0x04
	stateInDoubt = 0x08
	stateJob     = 0x10
	stateAddress = 0x20
	stateUnused  = 0xC0
)

// appendState appends the state byte, and the fields that it announces.
func (e *Entry) appendState(b []byte) []byte {
	at := len(b)
	b = append(b, byte(e.State))
	if e.InDoubt {
		b[at] |= stateInDoubt
	}
	if !e.Ticket.IsZero() {
		b[at] |= stateTicket
		b = e.Ticket.AppendBinary(b)
	}
	if j := &e.Job; j.Since != 0 {
		b[at] |= stateJob
		b = j.AppendBinary(b)
	}
	if e.To != (Address{}) {
		b[at] |= stateAddress
		b = fields.AppendNumbers(fields.AppendStrings(b, e.To.ClientID), uint64(e.To.Selector), uint64(e.To.Cluster))
	}
	return b
}

func (e *Entry) decodeState(d *decoder) {
	bits := d.byte()
	e.State, e.InDoubt = State(bits&stateMask), bits&stateInDoubt != 0
	if bits&stateTicket != 0 {
		e.Ticket = ticket.Read(&d.Reader)
	}
	if bits&stateJob != 0 {
		e.Job.Read(&d.Reader, d.skipsText)
	}
	if bits&stateAddress != 0 {
		e.To = Address{d.string(), Selector(d.Number()), message.ClusterID(d.Number())}
	}
	isEmpty := bits&stateTicket != 0 && e.Ticket.IsZero() || bits&stateJob != 0 && e.Job.Since == 0
	if isEmpty || bits&stateUnused != 0 {
		d.Fail()
	}
}

// AppendEntry appends an entry without its message, for another node.
func AppendEntry(b []byte, e *Entry) []byte { return (&record{entry: *e}).appendBinary(b) }

// ReadEntry reads what AppendEntry has written.
func ReadEntry(r *fields.Reader) Entry {
	decoded, err := decodeRecord(r.Rest)
	if r.Rest = decoded.body; err != nil || decoded.shared {
		r.Fail()
	}
	return decoded.entry
}
