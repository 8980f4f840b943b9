package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Handover is the transfer of a member's queue between two nodes. It counts as one more dispatch of each job in the queue.
type Handover struct {
	From, To message.NodeID
	// Member is the hash of the client id.
	Member uint64
	// Token is a random number that both nodes know. The source draws it when it freezes the queue.
	Token uint64
}

// describeDispatch gives the transfer of a job an ID that both nodes can compute. The job's own ID would not do, because a session can
// take the same way twice: a claimant from the first time would confirm a later claim, and two nodes could wait for each other.
func (h Handover) describeDispatch(dispatchID ticket.ID) Dispatch {
	dispatchID.Run ^= ticket.Run(h.Token)
	return Dispatch{ID: dispatchID, From: h.From, To: h.To, Member: h.Member}
}

// RecordMerge records that a job from the source's queue is in the queue on this node. It may be repeated, also for other sources.
func (x *Index[S]) RecordMerge(topic uint64, job Job, dispatchID ticket.ID, h Handover) {
	c := x.openClaim(topic, job)
	c.latest = h.describeDispatch(dispatchID)
	c.setClaimant(c.latest)
	c.latest.ID = dispatchID // for RecordDeparture
	x.enter(topic, c, inFlight)
}

// RecordHandover takes the place of RecordDeparture on the source, once the new owner has merged the whole queue.
func (x *Index[S]) RecordHandover(topic uint64, dispatchID ticket.ID, h Handover) {
	if c := x.findInFlight(topic, dispatchID); c != nil {
		c.latest = h.describeDispatch(dispatchID)
		x.enter(topic, c, diverted)
	}
}

// IsMisdirected reports whether a job in an outbox was dispatched to another node than the given one. That node would not know the older
// jobs of the topic, and would not be asked about this one.
func (x *Index[S]) IsMisdirected(topic uint64, dispatchID ticket.ID, to message.NodeID) bool {
	return slices.ContainsFunc(x.listClaims(topic), func(c *claim) bool { return c.latest.ID == dispatchID && c.latest.To != to })
}
