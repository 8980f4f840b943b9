package group

import (
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The holder also takes the jobs in the outboxes of a replica, if their members have ended. It records them in a takenJobs, as it does
// for a segment. Unlike a segment, an outbox uses its sequence numbers again, so the record identifies the jobs by their tickets. There
// is one record for each run, and it has the times of that run's tickets.

func nameOutboxRun(t outbox.Target, run ticket.Run) message.SessionID {
	name := t.Name()
	name.ClientID += "\x00" + strconv.FormatUint(uint64(run), 16)
	return name
}

// parseOutboxRun reverses nameOutboxRun. It returns false for a segment.
func parseOutboxRun(name message.SessionID) (_ outbox.Target, _ ticket.Run, ok bool) {
	end := max(strings.LastIndexByte(name.ClientID, 0), 0)
	run, err := strconv.ParseUint(strings.TrimPrefix(name.ClientID[end:], "\x00"), 16, 64)
	name.ClientID = name.ClientID[:end]
	t, ok := outbox.ParseName(name)
	return t, ticket.Run(run), ok && err == nil
}

// includes reports whether a node has asked for a record. It names its outboxes without their runs.
func (s Segments) includes(record message.SessionID) bool {
	_, ok := s[record]
	if t, _, isOutbox := parseOutboxRun(record); isOutbox && !ok {
		_, ok = s[t.Name()]
	}
	return ok
}

// DeleteFrom deletes the recorded jobs from the outboxes of a store or of its replica.
func (s Segments) DeleteFrom(tx *txn.Tx, outboxes *outbox.Manager) {
	for name, times := range s {
		if t, run, ok := parseOutboxRun(name); ok {
			outboxes.DeleteTaken(tx, t, ticket.Set{{Run: run, Spans: times}})
		}
	}
}

// TakeUndelivered is OnUndelivered for a job in an outbox of another node's replica.
func (m *Manager) TakeUndelivered(tx *txn.Tx, node message.NodeID, from outbox.Target, job *msgstore.Stored) {
	t := job.Entry.Ticket
	m.recordTaken(tx, node, nameOutboxRun(from, t.Run), ticket.Span{After: t.Previous, Until: t.Time})
	m.OnUndelivered(tx, from, job, true)
}

// ReadSettled returns the tickets of the jobs that a node has settled, according to its replica.
func ReadSettled(replica disklist.Store) (settled ticket.Set, err error) {
	err = replica.Notes(message.SessionID{ClientID: nameIntake}, func(_ uint64, r *fields.Reader) { settled = ticket.ReadSet(r) })
	return settled, err
}
