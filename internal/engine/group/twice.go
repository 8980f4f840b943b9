package group

import (
	"cmp"
	"math"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A write that has not reached the replica may have taken jobs from their segments, and the holder may have taken them again. Its report
// cannot name them, because they have left those segments. So the holder names them by their messages.

// maxTakenTwice limits that answer. It is more than one write moves, but an operator may have purged the segments since.
const maxTakenTwice = 1 << 16

// messageJob identifies a job wherever it is. The message implies the mountpoint.
type messageJob struct {
	group, filter string
	message       message.ID
}

// DescribeHeld returns each held segment of this node, with the jobs that have left it.
func (m *Manager) DescribeHeld() (Segments, error) {
	held := Segments{}
	m.cfg.Txns.Do(func(*txn.Tx) {
		for s := range m.ownSegments {
			if s.isHeld {
				held[s.Name] = nil
			}
		}
	})
	stored, err := readStore(m.cfg.Store, func(message.SessionID, *fields.Reader) {})
	for name := range held {
		seqs, readErr := listDeleted(m.cfg.Store, name, stored[name])
		held[name], err = seqs, cmp.Or(err, readErr)
	}
	return held, err
}

// FindTakenTwice returns the jobs that this node has taken from the replica of another one, and that have also left the segments of its
// store. held is that node's result of DescribeHeld.
func (m *Manager) FindTakenTwice(node message.NodeID, replica disklist.Store, held Segments) (encoded []byte, err error) {
	found := 0
	for name, taken := range m.ListTaken(node) {
		left, isHeld := held[name]
		if !isHeld { // the write has emptied it
			left = ticket.Spans{{Until: math.MaxUint64}}
		}
		k, isSegment := ParseSegment(name)
		if !isSegment || len(left) == 0 {
			continue
		}
		var ids []byte
		failure := visitEntries(replica, name, uint64(min(taken.Latest(), left.Latest())), func(job *msgstore.Stored) bool {
			if seq := ticket.Time(job.Seq); taken.Has(seq) && left.Has(seq) {
				ids, found = identify(job).AppendBinary(ids), found+1
			}
			return found < maxTakenTwice
		})
		if len(ids) > 0 {
			encoded = fields.AppendStrings(encoded, k.Name, k.Filter, string(ids))
		}
		err = cmp.Or(err, failure)
	}
	return encoded, err
}

// visitEntries calls visit for the stored entries of a list up to a sequence number, until it returns false. Large messages are omitted.
func visitEntries(store disklist.Store, name message.SessionID, last uint64, visit func(*msgstore.Stored) bool) error {
	for from := uint64(1); ; {
		page, err := store.ListQueue(name, from, countPage)
		for i := range page {
			if page[i].Seq > last || !visit(&page[i]) {
				return nil
			}
			from = page[i].Seq + 1
		}
		if len(page) == 0 {
			return err
		}
	}
}

func identify(job *msgstore.Stored) message.ID {
	if job.Message == nil {
		return job.Omitted.ID
	}
	return job.Message.ID
}

func decodeTakenTwice(encoded []byte) (map[messageJob]bool, error) {
	jobs := map[messageJob]bool{}
	r := fields.Reader{Rest: encoded}
	for len(r.Rest) > 0 && r.Err == nil {
		group, filter := r.Text(), r.Text()
		for ids := []byte(r.Text()); len(ids) > 0; {
			id, rest, err := message.DecodeID(ids)
			if err != nil {
				return nil, err
			}
			jobs[messageJob{group, filter, id}], ids = true, rest
		}
	}
	return jobs, r.Err
}

// DeleteTakenTwice deletes the jobs of FindTakenTwice from the lists to which some groups have added them. A later group can only have
// added the holder's version.
func (m *Manager) DeleteTakenTwice(encoded []byte, added msgstore.Positions) error {
	jobs, err := decodeTakenTwice(encoded)
	if len(jobs) == 0 {
		return err
	}
	isTaken := func(job *msgstore.Stored) bool {
		return added.Has(job.Position) && jobs[messageJob{job.Entry.Group, job.Entry.Filter, identify(job)}]
	}
	var failure error
	err = m.cfg.Store.Queues(func(name message.SessionID, on msgstore.QueueInfo) bool {
		if on.Messages > 0 && m.mayHaveMovedJobs(name) {
			failure = m.deleteJobs(name, isTaken)
		}
		return failure == nil
	})
	return cmp.Or(err, failure)
}

// mayHaveMovedJobs reports whether a list of the store can have jobs that come from a segment.
func (m *Manager) mayHaveMovedJobs(name message.SessionID) bool {
	if _, isSegment := ParseSegment(name); isSegment {
		return classOf(name) == classReturned
	}
	_, isOutbox := outbox.ParseName(name)
	return isOutbox || m.cfg.Queues.MayHaveJobs(name)
}

// deleteJobs deletes the selected jobs from a segment, an outbox or the queue of a session, without counting them.
func (m *Manager) deleteJobs(name message.SessionID, isSelected func(*msgstore.Stored) bool) error {
	var seqs ticket.Spans
	var tickets ticket.Set
	err := visitEntries(m.cfg.Store, name, math.MaxUint64, func(job *msgstore.Stored) bool {
		if isSelected(job) {
			seqs.Add(ticket.Span{After: ticket.Time(job.Seq - 1), Until: ticket.Time(job.Seq)})
			tickets.Add(job.Entry.Ticket)
		}
		return true
	})
	if err != nil || len(seqs) == 0 {
		return err
	}
	if target, isOutbox := outbox.ParseName(name); isOutbox {
		m.cfg.Txns.Do(func(tx *txn.Tx) { m.cfg.Outboxes.DeleteTaken(tx, target, tickets) })
	} else if _, isSegment := ParseSegment(name); isSegment {
		m.DeleteTaken(Segments{name: seqs})
	} else {
		err = m.cfg.Queues.ForgetJobs(name, tickets)
	}
	return err
}
