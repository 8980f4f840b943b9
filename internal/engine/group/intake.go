package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// intake receives the jobs that come through an outbox of the kind outbox.ToGroups. Those are the jobs for clean members on this node,
// and the jobs that another node passes on to this node's partitions.
//
// The queue of a durable member recognizes a repeated offer by its ticket. A clean session cannot do that, because it has no disk and may
// end at any time, so intake does it for the whole node. The dispatcher keeps each job in its outbox until this node has settled it. The
// transaction lock guards all fields.
type intake struct {
	// open has the jobs that have arrived and are not settled yet, by Job.DispatchID. It is only in memory.
	open map[ticket.ID]receipt
	// settled has the tickets of all other jobs that have arrived. A further offer of such a job is only settled again.
	settled ticket.Set
	// isUnsaved says that settled has changed since it was stored. mustSave says that it has to be stored in this transaction, which stores a
	// job or its count. Otherwise an offer that is repeated after a crash would add the job a second time.
	isUnsaved, mustSave bool
}

// receipt names the outbox entry that the dispatcher of a job keeps, so that this node can settle it.
type receipt struct {
	from message.NodeID
	// others are further nodes that have offered the same entry, as the stand-in of the dispatcher does. Each of them waits for a settlement
	// of its own.
	others []message.NodeID
	ticket ticket.Ticket
}

// keptRuns is the number of processes whose settled tickets outlive a restart.
const keptRuns = 128

// Receive takes a job that a node has offered. It goes to its member if that is still here, and otherwise into the partition.
func (m *Manager) Receive(tx *txn.Tx, from message.NodeID, job *msgstore.Stored) error {
	e := &job.Entry
	// A job for a member needs no disk. It may still have to wait here, if that member has ended.
	if e.To.ClientID == "" || from != m.cfg.Self && m.cfg.Txns.IsRefusing() {
		if err := m.cfg.Txns.Admit(); err != nil {
			return err
		}
	}
	r, isOpen := m.intake.open[e.Job.DispatchID]
	if !isOpen {
		r = receipt{from: from, ticket: e.Ticket}
	} else if from != r.from && !slices.Contains(r.others, from) {
		r.others = append(r.others, from)
	}
	m.intake.open[e.Job.DispatchID] = r
	switch {
	case isOpen:
		return nil
	case m.intake.settled.Has(e.Ticket.ID):
	case e.To.ClientID == "":
		m.countArrival(job)
		p := m.findPartition(keyOf(job))
		p.traceMove(job)
		p.addStored(tx, classNew, job)
	case e.To.Run() != m.cfg.Txns.Run(): // the member has ended with a previous process, or the job is a search
		m.OnUndelivered(tx, outbox.Target{Kind: outbox.ToGroups, Node: m.cfg.Self}, job, e.InDoubt)
	default:
		d := queue.DeliveryOf(job.Message, e)
		d.Clean = true
		member := message.SessionID{Mountpoint: job.Message.Mountpoint, ClientID: e.To.ClientID}
		if err := m.EnqueueJob(tx, from, member, &d); err == nil {
			return nil
		}
		a := m.findAccount(tx, member, keyOf(job))
		arrival := m.describeArrival(tx, a, &d)
		arrival.record(a)
		m.recoverJob(tx, job, false)
	}
	m.settle(tx, e.Job.DispatchID, true)
	return nil
}

// settle tells the dispatcher of a job that it may delete its copy. It does nothing for a job that has not come through intake. isKept
// says that this transaction stores the job or its count. The settlement then waits until the transaction is durable, because a crash
// could otherwise lose both copies.
func (m *Manager) settle(tx *txn.Tx, dispatchID ticket.ID, isKept bool) {
	in := &m.intake
	r, ok := in.open[dispatchID]
	if !ok {
		return
	}
	delete(in.open, dispatchID)
	in.settled.Add(r.ticket)
	in.isUnsaved = true
	isOfferedOnlyHere := r.from == m.cfg.Self && r.others == nil
	if isOfferedOnlyHere && m.cfg.Outboxes.Settle(tx, r.from, r.ticket.ID) {
		return
	}
	if !isKept {
		m.sendSettled(tx, r)
		return
	}
	in.mustSave = true
	m.deferWork(tx)
	tx.OnDurable(func(tx *txn.Tx) { m.sendSettled(tx, r) })
}

func (m *Manager) saveIntake(tx *txn.Tx) {
	if in := &m.intake; in.mustSave {
		in.isUnsaved, in.mustSave = false, false
		tx.Batch().PutNote(message.SessionID{ClientID: nameIntake}, 0, in.settled.AppendBinary(nil))
	}
}
