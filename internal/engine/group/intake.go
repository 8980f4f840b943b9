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

// intake receives the jobs of the kind outbox.ToGroups. A clean session has no disk and may end at any time, so its node recognizes
// repeated offers, and the dispatcher keeps each job until the node has settled it. Guarded by the transaction lock.
type intake struct {
	open    map[ticket.ID]receipt // by Job.DispatchID
	settled ticket.Set
	// isUnsaved: settled has changed. mustSave: the transaction stores a job that must not be stored again.
	isUnsaved, mustSave bool
}

// receipt identifies an entry in the outbox of a node.
type receipt struct {
	from message.NodeID
	// others have offered the same entry meanwhile, because the outbox has a replica. Each node waits for its own settlement.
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

// settle has the dispatcher delete a job. If this node keeps the job, that has to be durable first.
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
