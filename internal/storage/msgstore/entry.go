package msgstore

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Job has the fields that only a message of a shared group needs.
type Job struct {
	// Since is the time at which the group accepted the job. It is 0 for any other message.
	Since ticket.Time
	// ReceivedAt is the result of FirstReceived, or 0 if that equals Since.
	ReceivedAt ticket.Time
	// Policy is the publisher's shared_subscription_policy.
	Policy string
	// DispatchID identifies the present attempt to deliver the job.
	DispatchID ticket.ID
	// Refusers are the hashes of the members that may not read the job's topic, or for which it is too large.
	// A Search has neither an attempt nor refusers, and keeps its own data in these two fields.
	Refusers []uint64
	// Due is the time before which no member gets the job, or 0.
	Due ticket.Time
	// Failures is the number of attempts that a member has refused, or that have ended with its connection.
	Failures uint16
	// Window is the number of the group's jobs that its member may be sent at a time, or 0.
	Window uint16
	// IsBound: the member may have received the job with QoS 2, although the entry has lost its packet identifier.
	IsBound bool
	// WasRefused: the last failure was a member's answer, so the job is not suspected of breaking connections.
	WasRefused bool
	// IsTooLarge: one of the Refusers does not accept a packet of this size.
	IsTooLarge bool
	// ShowsAttempt: an MQTT 5 member is told the number of the attempt.
	ShowsAttempt bool
	// LeavesRoom: the partition could have dispatched another job to the member, so the member's window is large enough.
	LeavesRoom bool
	// IsUncounted: no node has the job in its count of accepted jobs yet.
	IsUncounted bool
	// IsHistory: the message belongs to a history, so no member ever gets it.
	IsHistory bool
	// IsCopy: an operator has copied the job from a history, so it repeats an earlier one on purpose.
	IsCopy bool
	// Request says whether the member has asked for a retry or a dead letter during the present attempt.
	Request Request
	// Death is set in a dead letter.
	Death *Death
}

// FirstReceived returns the time on the wall clock at which a group first accepted the message. Unlike Since, it never changes.
func (j *Job) FirstReceived() ticket.Time { return cmp.Or(j.ReceivedAt, j.Since) }

// Request is the stored form of fate.Request. It has two bits, and 0 stands for no request.
type Request byte

// Death says why a group has given up a job.
type Death struct {
	Reason, Member string
	At             ticket.Time
	// Code is the reason code with which the member has rejected the job, or 0.
	Code byte
	// Error is the error text that a sink or "group work" has reported for the last attempt, or the kind of an unconfirmed job.
	Error string
}

// The flags of a job. An older release ignores flags that it does not know, but cannot skip the fields that they announce. A new
// field therefore needs a new feature level.
const (
	jobDead = 1 << iota
	jobBound
	jobRefused
	jobTooLarge
	jobShowsAttempt
	jobLeavesRoom
	jobDue
	jobCode
	jobReceivedAt
	jobError
	jobRequest // this bit and the next one
	_
	jobUncounted
	jobHistory
	jobCopy
)

func (j *Job) appendFate(b []byte) []byte {
	flags := fields.Flag(j.Death != nil)*jobDead |
		fields.Flag(j.IsBound)*jobBound |
		fields.Flag(j.WasRefused)*jobRefused |
		fields.Flag(j.IsTooLarge)*jobTooLarge |
		fields.Flag(j.ShowsAttempt)*jobShowsAttempt |
		fields.Flag(j.LeavesRoom)*jobLeavesRoom |
		fields.Flag(j.IsUncounted)*jobUncounted |
		fields.Flag(j.IsHistory)*jobHistory |
		fields.Flag(j.IsCopy)*jobCopy |
		fields.Flag(j.Due != 0)*jobDue |
		fields.Flag(j.Death != nil && j.Death.Code != 0)*jobCode |
		fields.Flag(j.ReceivedAt != 0)*jobReceivedAt |
		fields.Flag(j.Death != nil && j.Death.Error != "")*jobError |
		uint64(j.Request)*jobRequest
	b = fields.AppendNumbers(b, uint64(j.Failures), uint64(j.Window), flags)
	if flags&jobDue != 0 {
		b = fields.AppendNumbers(b, uint64(j.Due))
	}
	if flags&jobReceivedAt != 0 {
		b = fields.AppendNumbers(b, uint64(j.ReceivedAt))
	}
	if d := j.Death; d != nil {
		b = fields.AppendNumbers(fields.AppendStrings(b, d.Reason, d.Member), uint64(d.At))
	}
	if flags&jobCode != 0 {
		b = fields.AppendNumbers(b, uint64(j.Death.Code))
	}
	if flags&jobError != 0 {
		b = fields.AppendStrings(b, j.Death.Error)
	}
	return b
}

func (j *Job) readFate(r *fields.Reader) {
	j.Failures, j.Window = uint16(r.Number()), uint16(r.Number())
	flags := r.Number()
	j.IsBound = flags&jobBound != 0
	j.WasRefused = flags&jobRefused != 0
	j.IsTooLarge = flags&jobTooLarge != 0
	j.ShowsAttempt = flags&jobShowsAttempt != 0
	j.LeavesRoom = flags&jobLeavesRoom != 0
	j.IsUncounted = flags&jobUncounted != 0
	j.IsHistory = flags&jobHistory != 0
	j.IsCopy = flags&jobCopy != 0
	j.Request = Request(flags / jobRequest % 4)
	if flags&jobDue != 0 {
		j.Due = ticket.Time(r.Number())
	}
	if flags&jobReceivedAt != 0 {
		j.ReceivedAt = ticket.Time(r.Number())
	}
	if flags&jobDead == 0 {
		return
	}
	j.Death = &Death{Reason: r.Text(), Member: r.Text(), At: ticket.Time(r.Number())}
	if flags&jobCode != 0 {
		j.Death.Code = byte(r.Number())
	}
	if flags&jobError != 0 {
		j.Death.Error = r.Text()
	}
}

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
		b = j.DispatchID.AppendBinary(fields.AppendStrings(fields.AppendNumbers(b, uint64(j.Since)), j.Policy))
		b = fields.AppendNumbers(fields.AppendNumbers(b, uint64(len(j.Refusers))), j.Refusers...)
		b = j.appendFate(b)
	}
	if e.To != (Address{}) {
		b[at] |= stateAddress
		b = fields.AppendNumbers(fields.AppendStrings(b, e.To.ClientID), uint64(e.To.Selector), uint64(e.To.Cluster))
	}
	return b
}

func (e *Entry) decodeState(d *decoder) {
	bits := d.byte()
	r := fields.Reader{Rest: d.b}
	e.State, e.InDoubt = State(bits&stateMask), bits&stateInDoubt != 0
	if bits&stateTicket != 0 {
		e.Ticket = ticket.Read(&r)
	}
	if bits&stateJob != 0 {
		e.Job = Job{Since: ticket.Time(r.Number()), Policy: d.readText(&r), DispatchID: ticket.ReadID(&r)}
		for range r.Count() {
			e.Job.Refusers = append(e.Job.Refusers, r.Number())
		}
		e.Job.readFate(&r)
	}
	if bits&stateAddress != 0 {
		e.To = Address{d.readText(&r), Selector(r.Number()), message.ClusterID(r.Number())}
	}
	isEmpty := bits&stateTicket != 0 && e.Ticket.IsZero() || bits&stateJob != 0 && e.Job.Since == 0
	if d.b = r.Rest; r.Err != nil || isEmpty || bits&stateUnused != 0 {
		d.fail()
	}
}

func (d *decoder) readText(r *fields.Reader) string {
	if !d.skipsText {
		return r.Text()
	}
	n := r.Count()
	r.Rest = r.Rest[n:]
	return ""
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
