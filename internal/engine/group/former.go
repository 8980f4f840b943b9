package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A dispatcher may not know whether a job has reached a durable member. Normally it offers the job again, and the queue recognizes the
// ticket. So the tickets of a member have to outlive its session. The job is then sent to each node as a probe, until one has seen it.

// formerMember has the tickets of a queue that has ended on this node.
type formerMember struct {
	number uint64
	id     message.SessionID
	seen   ticket.Set
}

// maxFormerMembers is the number that a node keeps. The job of an earlier one counts as unfinished.
const maxFormerMembers = 4096

func readFormerMember(r *fields.Reader) formerMember {
	return formerMember{r.Number(), message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}, ticket.ReadSet(r)}
}

// EndMember implements queue.Groups.
func (m *Manager) EndMember(tx *txn.Tx, id message.SessionID, seen ticket.Set) {
	f := formerMember{id: id, seen: seen}
	if n := len(m.former); n > 0 {
		f.number = m.former[n-1].number + 1
	}
	if len(m.former) >= maxFormerMembers {
		m.former = m.former[1:] // the new note overwrites the note of the oldest member
	}
	m.former = append(m.former, f)
	note := seen.AppendBinary(fields.AppendStrings(fields.AppendNumbers(nil, f.number), id.Mountpoint, id.ClientID))
	tx.Batch().PutNote(message.SessionID{ClientID: nameFormer}, f.number%maxFormerMembers, note)
}

// FormerTickets returns the tickets of the last session with an id that has ended on this node as a member.
func (m *Manager) FormerTickets(id message.SessionID) (seen ticket.Set) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, f := range m.former {
			if f.id == id {
				seen = f.seen
			}
		}
	})
	return seen
}

// probeNodes reports whether a job has reached its former member on this node, or has left for the next node. A job that may repeat does
// not wait for a node that is down.
func (m *Manager) probeNodes(tx *txn.Tx, job msgstore.Stored) bool {
	id := message.SessionID{Mountpoint: job.Message.Mountpoint, ClientID: job.Entry.To.ClientID}
	if !job.Entry.To.IsProbe() {
		job.Entry.BeginProbe(m.cfg.Self)
	}
	probe := job.Entry.AsProbe()
	hasSeen := func(f formerMember) bool { return f.id == id && f.seen.Has(probe.Ticket()) }
	if m.cfg.Queues.HasSeen(id, probe.Ticket()) || slices.ContainsFunc(m.former, hasSeen) {
		return true
	}
	for _, node := range m.failover.ListNodes() {
		if !probe.HasBeenOn(node) && (IsBound(&job) || m.cfg.Cluster.CanDispatchTo(node)) {
			probe.AddNode(node)
			m.cfg.Outboxes.Add(tx, outbox.Target{Kind: outbox.ToGroups, Node: node}, &disklist.Item{Stored: job, IsStored: true}, 1)
			return true
		}
	}
	return false
}
