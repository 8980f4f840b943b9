package group

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A node that has gone on alone keeps its store, even if that lacks the tail of its replica. The holder then delivers the jobs in the tail.
// This file also gives the node the tail's deletions and counts.

// RescueJob takes a job from a segment in the replica of a node, unless this node has taken it before. The job is recorded like a
// dispatched one, because that node may have it too.
func (m *Manager) RescueJob(tx *txn.Tx, node message.NodeID, segment message.SessionID, job *msgstore.Stored) {
	if t := m.taken[segment]; t != nil && t.seqs.Has(ticket.Time(job.Seq)) {
		return
	}
	p, span := m.findPartition(keyOf(job)), ticket.Span{After: ticket.Time(job.Seq - 1), Until: ticket.Time(job.Seq)}
	t := m.recordTaken(tx, node, segment, span)
	for _, s := range p.segments {
		if s.taken == t { // the replica is still adopted
			s.gone.Add(span)
			s.swept = 0
		}
	}
	p.addStored(tx, classReturned, job)
}

// ReadDeleted returns the jobs that have left the segments of a replica.
func ReadDeleted(replica *msgstore.Store) (Segments, error) {
	segments, err := readStore(replica, func(message.SessionID, *fields.Reader) {})
	deleted := Segments{}
	for name, on := range segments {
		seqs, readErr := listDeleted(replica, name, on)
		if len(seqs) > 0 {
			deleted[name] = seqs
		}
		err = cmp.Or(err, readErr)
	}
	return deleted, err
}

// listDeleted reads a segment up to its last gap, which is usually at its front.
func listDeleted(store disklist.Store, segment message.SessionID, on msgstore.QueueInfo) (seqs ticket.Spans, _ error) {
	next, unread := uint64(1), uint64(on.Messages)
	skipTo := func(seq uint64) {
		seqs.Add(ticket.Span{After: ticket.Time(next - 1), Until: ticket.Time(seq - 1)})
		next = seq + 1
	}
	for next+unread < on.Next {
		page, err := store.ListQueue(segment, next, countPage)
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			skipTo(on.Next)
		}
		for _, job := range page {
			skipTo(job.Seq)
			unread--
		}
	}
	return seqs, nil
}

// RescueDeletions records the result of ReadDeleted as taken. If the tail has dispatched a job, the node still has it in its segment.
func (m *Manager) RescueDeletions(tx *txn.Tx, node message.NodeID, deleted Segments) {
	for segment, seqs := range deleted {
		m.recordTaken(tx, node, segment, seqs...)
	}
}

// EncodeRescuedCounts returns the argument for MergeRescuedCounts. The holder cannot tell new jobs from those that the tail has only moved,
// so it sends the replica's counters, and the node compares them with its own.
func EncodeRescuedCounts(node message.NodeID, replica disklist.Store, rescued []msgstore.Stored) (encoded []byte, err error) {
	jobs := map[Key]uint64{}
	for _, job := range rescued {
		if job.Entry.Group != "" && job.Message.ID.Origin == node {
			jobs[keyOf(&job)]++
		}
	}
	for k, n := range jobs {
		err := replica.Notes(nameOf(prefixCounters, k), func(_ uint64, r *fields.Reader) {
			encoded = fields.AppendNumbers(fields.AppendStrings(encoded, k.Mountpoint, k.Name, k.Filter), readCounters(r).Accepted, n)
		})
		if err != nil {
			return nil, err
		}
	}
	return encoded, nil
}

// MergeRescuedCounts counts the jobs that the previous process has accepted only in its replica. Repeating it changes nothing.
func (m *Manager) MergeRescuedCounts(encoded []byte) error {
	for r := (fields.Reader{Rest: encoded}); len(r.Rest) > 0; {
		k, accepted, rescued := Key{Mountpoint: r.Text(), Name: r.Text(), Filter: r.Text()}, r.Number(), r.Number()
		if r.Err != nil {
			return r.Err
		}
		m.cfg.Txns.Do(func(tx *txn.Tx) {
			if p := m.findPartition(k); accepted > p.acceptedAtStart {
				p.count(tx).Accepted += min(accepted-p.acceptedAtStart, rescued) // any others have also ended in the tail
				p.acceptedAtStart = accepted
			}
		})
	}
	return nil
}
