package group

import (
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file connects the claims of package order to the outboxes, the queues and the other nodes.

// claimTopic records a job that has entered the outbox for a member.
func (p *partition) claimTopic(w *dispatch.Worker, job *msgstore.Stored) {
	e := &job.Entry
	if p.isByTopic(&e.Job) {
		d := order.Dispatch{ID: e.Job.DispatchID, From: p.m.cfg.Self, To: w.Node, Member: w.Hash(), Worker: w, Ticket: e.Ticket.ID}
		p.topics.RecordDispatch(dispatch.HashTopic(job.Message.Topic), identify(job.Message, &e.Job), d)
	}
}

// topicArrival is a job that has reached the node of its member. It is zero unless the policy is by_topic.
type topicArrival struct {
	p        *partition
	topic    uint64
	job      order.Job
	dispatch order.Dispatch
}

func (m *Manager) describeArrival(dispatcher message.NodeID, a *account, d *queue.Delivery) topicArrival {
	if findPolicy(a.declared, &d.Job) != dispatch.ByTopic {
		return topicArrival{}
	}
	return topicArrival{
		p: m.findPartition(a.key), topic: dispatch.HashTopic(d.Message.Topic), job: identify(d.Message, &d.Job),
		dispatch: order.Dispatch{ID: d.Job.DispatchID, From: dispatcher, To: m.cfg.Self, Member: dispatch.Hash(a.id.ClientID)},
	}
}

func (in *topicArrival) wouldOvertake() bool {
	return in.p != nil && in.p.topics.WouldOvertake(in.topic, in.job, in.dispatch)
}

// record is called once this node is responsible for the job. A refused or repeated offer must leave the claims as they are.
func (in *topicArrival) record(tx *txn.Tx, a *account) {
	if in.p == nil {
		return
	}
	in.p.topics.RecordArrival(in.topic, in.job, in.dispatch)
	in.p.schedule(tx)
	if !a.Has(in.dispatch.ID) { // it has returned at once
		in.p.recordDeparture(tx, in.topic, in.dispatch.ID)
	}
}

func (p *partition) recordDeparture(tx *txn.Tx, topic uint64, dispatchID ticket.ID) {
	p.topics.RecordDeparture(topic, dispatchID)
	p.schedule(tx)
}

// maxClaimChecks limits the topics that one tick looks at.
const maxClaimChecks = 1024

func (p *partition) checkClaims(tx *txn.Tx) {
	cfg := &p.m.cfg
	p.topics.CheckClaims(maxClaimChecks, func(d order.Dispatch) order.Progress {
		switch w := d.Worker; {
		case d.To != cfg.Self && !cfg.Cluster.CanDispatchTo(d.To):
			return order.Unreachable
		case w == nil: // a handover passes no outbox
			return order.Sent
		case cfg.Outboxes.IsUnderway(tx, p.targetOf(w, true), d.Ticket), cfg.Outboxes.IsUnderway(tx, p.targetOf(w, false), d.Ticket):
			return order.Underway
		}
		return order.Sent
	})
}

func (p *partition) sendTopicNotes(tx *txn.Tx) {
	for note := range p.topics.TakeNotes {
		if note.Peer == p.m.cfg.Self {
			p.topics.Receive(note)
		} else {
			n := p.m.notesFor(tx, note.Peer)
			n.hints = appendTopicNote(n.hints, p.key, note)
		}
	}
}

func appendTopicNote(b []byte, k Key, n order.Note) []byte {
	kind := uint64(noteTopicReport)
	if n.IsQuestion {
		kind = noteTopicQuestion
	}
	return n.DispatchID.AppendBinary(fields.AppendNumbers(appendMember(b, kind, k, ""), n.Topic, n.Member, uint64(n.Time)))
}

func (m *Manager) receiveTopicNote(tx *txn.Tx, from message.NodeID, kind uint64, r *fields.Reader) {
	k, _ := readMember(r)
	n := order.Note{
		Peer: from, IsQuestion: kind == noteTopicQuestion,
		Topic: r.Number(), Member: r.Number(), Time: ticket.Time(r.Number()), DispatchID: ticket.ReadID(r),
	}
	if r.Err != nil {
		return
	}
	p := m.findPartition(k)
	p.topics.Receive(n)
	p.sendTopicNotes(tx)
	p.schedule(tx)
}
