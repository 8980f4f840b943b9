// Package storedjob has the job of a shared group, and the one form in which the message store, the links between nodes and
// backups keep it. It is apart from the store, so that mqadmin can read a backup without linking the database.
package storedjob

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
	// CopiedAt is the time on the wall clock at which the job's copy from a history began. It is 0 for another job, and for a copy in
	// a cluster that was not finalized.
	CopiedAt ticket.Time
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
	// IsUnchecked: the job has a key, and no member gets it until the key is known to be new.
	IsUnchecked bool
	// Request says whether the member has asked for a retry or a dead letter during the present attempt.
	Request Request
	// LastFailure is the last answer with which a member has failed the job, or nil. Release 0.9 cannot read it.
	LastFailure *Failure
	// Death is set in a dead letter.
	Death *Death
}

// FirstReceived returns the time on the wall clock at which a group first accepted the message. Unlike Since, it never changes.
func (j *Job) FirstReceived() ticket.Time { return cmp.Or(j.ReceivedAt, j.Since) }

// FindID returns the ID under which a worker gets the job of a message.
func (j *Job) FindID(m *message.Message) message.JobID {
	return m.FindJobID(int64(j.FirstReceived())).CopiedAt(int64(j.CopiedAt))
}

// WithoutAttempt returns the job without the fields that describe its present delivery and its members.
func (j Job) WithoutAttempt() Job {
	j.DispatchID, j.Refusers = ticket.ID{}, nil
	j.Window, j.Request = 0, 0
	j.IsBound, j.IsTooLarge = false, false
	j.ShowsAttempt, j.LeavesRoom = false, false
	j.IsUncounted, j.LastFailure = false, nil
	return j
}

// ReasonKeys marks a dead letter that is none. Its payload has the keys of earlier jobs, for another node or a backup.
const ReasonKeys = "keys"

// IsKeyPage reports whether the job has ReasonKeys.
func (j *Job) IsKeyPage() bool { return j.Death != nil && j.Death.Reason == ReasonKeys }

// Request is the stored form of fate.Request. It has two bits, and 0 stands for no request.
type Request byte

// Failure describes a failed attempt, after which the job is tried again.
type Failure struct {
	Member, Error string
	// Code is the reason code with which the member has rejected the job, or 0.
	Code byte
}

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
	jobCopiedAt
	jobLastFailure
	jobUnchecked
)

// AppendBinary appends the encoding that Read reads.
func (j *Job) AppendBinary(b []byte) []byte {
	b = j.DispatchID.AppendBinary(fields.AppendStrings(fields.AppendNumbers(b, uint64(j.Since)), j.Policy))
	b = fields.AppendNumbers(fields.AppendNumbers(b, uint64(len(j.Refusers))), j.Refusers...)
	return j.appendFate(b)
}

// Read replaces j with the next job of r. skipsPolicy saves an allocation for a caller that does not need the policy.
func (j *Job) Read(r *fields.Reader, skipsPolicy bool) {
	*j = Job{Since: ticket.Time(r.Number())}
	if skipsPolicy {
		n := r.Count()
		r.Rest = r.Rest[n:]
	} else {
		j.Policy = r.Text()
	}
	j.DispatchID = ticket.ReadID(r)
	for range r.Count() {
		j.Refusers = append(j.Refusers, r.Number())
	}
	j.readFate(r)
}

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
		fields.Flag(j.IsUnchecked)*jobUnchecked |
		fields.Flag(j.CopiedAt != 0)*jobCopiedAt |
		fields.Flag(j.LastFailure != nil)*jobLastFailure |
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
	if flags&jobCopiedAt != 0 {
		b = fields.AppendNumbers(b, uint64(j.CopiedAt))
	}
	if f := j.LastFailure; f != nil {
		b = fields.AppendNumbers(fields.AppendStrings(b, f.Member, f.Error), uint64(f.Code))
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
	j.IsUnchecked = flags&jobUnchecked != 0
	j.Request = Request(flags / jobRequest % 4)
	if flags&jobDue != 0 {
		j.Due = ticket.Time(r.Number())
	}
	if flags&jobReceivedAt != 0 {
		j.ReceivedAt = ticket.Time(r.Number())
	}
	if flags&jobCopiedAt != 0 {
		j.CopiedAt = ticket.Time(r.Number())
	}
	if flags&jobLastFailure != 0 {
		j.LastFailure = &Failure{Member: r.Text(), Error: r.Text(), Code: byte(r.Number())}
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
