package group

import (
	"math"

	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file connects the pins in order/release06.go to the other nodes, until the cluster is finalized. The release after 0.7 can
// delete it, with the calls of its functions and peers.hasGrants.

func (p *partition) usesPins() bool { return p.isOrdered && !p.m.peers.hasGrants }

func (p *partition) pinDispatched(w *dispatch.Worker, job *msgstore.Stored) {
	if j := &job.Entry.Job; p.usesPins() && p.isByTopic(j) && w.Node != p.m.cfg.Self {
		d := order.Dispatched{ID: j.DispatchID, Since: j.Since, To: order.ReceiverOf(w), Stage: order.Queued}
		p.topics.Record(dispatch.HashTopic(job.Message.Topic), d)
	}
}

func (p *partition) dropPin(topic uint64, since ticket.Time) {
	if p.usesPins() {
		p.topics.DropPin(p.m.cfg.Self, topic, since)
	}
}

func (in *topicArrival) isPinned() bool {
	return in.p.usesPins() && in.dispatcher != in.p.m.cfg.Self && in.dispatcher != 0
}

func (in *topicArrival) describePin() order.PinNote {
	return order.PinNote{Peer: in.dispatcher, IsQuestion: true, Topic: in.topic, Member: in.To.Member, ID: in.ID, Time: in.Since}
}

func (in *topicArrival) recordQuestion() {
	in.p.dropPin(in.topic, in.Since)
	if in.isPinned() {
		in.p.topics.ReceivePinNote(in.p.m.cfg.Self, in.describePin())
	}
}

// recordQuestionOfSource and pinHandedOver treat a handover as a dispatch. Both nodes derive its ID from the token.
func (p *partition) recordQuestionOfSource(topic uint64, d order.Dispatched, source message.NodeID, token uint64) {
	d.ID.Run ^= ticket.Run(token)
	(&topicArrival{Dispatched: d, p: p, topic: topic, dispatcher: source}).recordQuestion()
}

func (p *partition) pinHandedOver(topic uint64, d order.Dispatched, owner message.NodeID, token uint64) {
	if p.usesPins() && p.m.supports(feature.MovingPins) {
		d.ID.Run ^= ticket.Run(token)
		d.To.Node, d.Stage = owner, order.Inherited
		p.topics.Record(topic, d)
	}
}

// maxPinChecks limits the topics that one tick looks at.
const maxPinChecks = 1024

func (p *partition) checkPins() {
	if p.usesPins() {
		p.topics.CheckPins(p.m.cfg.Self, maxPinChecks, p.m.cfg.Cluster.CanDispatchTo)
	}
}

// dropAllPins is called when grants take their place.
func (m *Manager) dropAllPins() {
	for _, p := range m.partitions {
		p.topics.CheckPins(m.cfg.Self, math.MaxInt, func(message.NodeID) bool { return false })
	}
}

func (p *partition) sendPinNotes(tx *txn.Tx) {
	for _, note := range p.topics.TakePinNotes() {
		kind, n := uint64(notePinReport), p.m.notesFor(tx, note.Peer)
		if note.IsQuestion {
			kind = notePinQuestion
		}
		n.hints = note.ID.AppendBinary(fields.AppendNumbers(appendMember(n.hints, kind, p.key, ""), note.Topic, note.Member, uint64(note.Time)))
	}
}

func (m *Manager) receivePinNote(tx *txn.Tx, from message.NodeID, kind uint64, r *fields.Reader) {
	k, _ := readMember(r)
	n := order.PinNote{
		Peer: from, IsQuestion: kind == notePinQuestion, Topic: r.Number(), Member: r.Number(), Time: ticket.Time(r.Number()), ID: ticket.ReadID(r),
	}
	if r.Err == nil {
		m.findOrdered(tx, k).topics.ReceivePinNote(m.cfg.Self, n)
	}
}
