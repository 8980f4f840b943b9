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

// This file connects the claims in order/release06.go to the other nodes, until the cluster is finalized. The release after 0.7 can
// delete it, with the calls of its functions and peers.hasGrants.

func (p *partition) usesClaims() bool { return p.isOrdered && !p.m.peers.hasGrants }

func (p *partition) claimDispatched(w *dispatch.Worker, job *msgstore.Stored) {
	if j := &job.Entry.Job; p.usesClaims() && p.isByTopic(j) && w.Node != p.m.cfg.Self {
		d := order.Dispatched{ID: j.DispatchID, Since: j.Since, To: order.ReceiverOf(w), Stage: order.Queued}
		p.topics.Record(dispatch.HashTopic(job.Message.Topic), d)
	}
}

func (p *partition) dropClaim(topic uint64, since ticket.Time) {
	if p.usesClaims() {
		p.topics.DropClaim(p.m.cfg.Self, topic, since)
	}
}

func (in *topicArrival) isClaimed() bool {
	return in.p.usesClaims() && in.dispatcher != in.p.m.cfg.Self && in.dispatcher != 0
}

func (in *topicArrival) describeClaim() order.ClaimNote {
	return order.ClaimNote{Peer: in.dispatcher, IsQuestion: true, Topic: in.topic, Member: in.To.Member, ID: in.ID, Time: in.Since}
}

func (in *topicArrival) recordClaimant() {
	in.p.dropClaim(in.topic, in.Since)
	if in.isClaimed() {
		in.p.topics.ReceiveClaimNote(in.p.m.cfg.Self, in.describeClaim())
	}
}

// recordSourceAsClaimant and claimHandedOver treat a handover as a dispatch. Both nodes derive its ID from the token.
func (p *partition) recordSourceAsClaimant(topic uint64, d order.Dispatched, source message.NodeID, token uint64) {
	d.ID.Run ^= ticket.Run(token)
	(&topicArrival{Dispatched: d, p: p, topic: topic, dispatcher: source}).recordClaimant()
}

func (p *partition) claimHandedOver(topic uint64, d order.Dispatched, owner message.NodeID, token uint64) {
	if p.usesClaims() && p.m.supports(feature.MovingClaims) {
		d.ID.Run ^= ticket.Run(token)
		d.To.Node, d.Stage = owner, order.Inherited
		p.topics.Record(topic, d)
	}
}

// maxClaimChecks limits the topics that one tick looks at.
const maxClaimChecks = 1024

func (p *partition) checkClaims() {
	if p.usesClaims() {
		p.topics.CheckClaims(p.m.cfg.Self, maxClaimChecks, p.m.cfg.Cluster.CanDispatchTo)
	}
}

// dropAllClaims is called when grants take their place.
func (m *Manager) dropAllClaims() {
	for _, p := range m.partitions {
		p.topics.CheckClaims(m.cfg.Self, math.MaxInt, func(message.NodeID) bool { return false })
	}
}

func (p *partition) sendClaimNotes(tx *txn.Tx) {
	for _, note := range p.topics.TakeClaimNotes() {
		kind, n := uint64(noteClaimReport), p.m.notesFor(tx, note.Peer)
		if note.IsQuestion {
			kind = noteClaimQuestion
		}
		n.hints = note.ID.AppendBinary(fields.AppendNumbers(appendMember(n.hints, kind, p.key, ""), note.Topic, note.Member, uint64(note.Time)))
	}
}

func (m *Manager) receiveClaimNote(tx *txn.Tx, from message.NodeID, kind uint64, r *fields.Reader) {
	k, _ := readMember(r)
	n := order.ClaimNote{
		Peer: from, IsQuestion: kind == noteClaimQuestion, Topic: r.Number(), Member: r.Number(), Time: ticket.Time(r.Number()), ID: ticket.ReadID(r),
	}
	if r.Err == nil {
		m.findOrdered(tx, k).topics.ReceiveClaimNote(m.cfg.Self, n)
	}
}
