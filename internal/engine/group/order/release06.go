package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Release 0.6 knows no grants. Its nodes keep a claim for each job that they have sent to another node, until that node reports the end
// of the job. This file does the same until the cluster is finalized. The release after 0.7 can delete it, with ../release06.go.
//
// A claim is recorded as a job in a queue of another node.

// ClaimNote is a question about a claim, or a report on one. Any note may be lost.
type ClaimNote struct {
	Peer          message.NodeID
	IsQuestion    bool
	Topic, Member uint64
	ID            ticket.ID
	// Time is that of the job in a question. A report has a later one if the job is finished, and 0 if it would have overtaken another.
	Time ticket.Time
}

type claims struct {
	// claimants has the open questions by their topics. The arrival of a job counts as one.
	claimants map[uint64][]ClaimNote
	notes     []ClaimNote
}

func (d *Dispatched) isClaim(self message.NodeID) bool {
	return d.To.Node != self && (d.Stage == Queued || d.Stage == Inherited)
}

// hasJob reports whether a job that has been dispatched is unfinished, and is not in the queue of except.
func (x *Index[S]) hasJob(topic uint64, since ticket.Time, except Receiver) bool {
	f := x.flows[topic]
	if f == nil {
		return false
	}
	isWaiting := f.attempted.find(since, func(Ref[S]) bool { return true }) >= 0
	return isWaiting || slices.ContainsFunc(f.dispatched, func(d Dispatched) bool { return d.Since == since && d.Stage != Left && d.To != except })
}

func (x *Index[S]) reportToClaimants(g *Group, topic uint64) {
	c := &x.claims
	if len(c.claimants[topic]) == 0 || g.Horizon == 0 { // they ask again
		return
	}
	next := x.flows[topic].listQueued()
	c.claimants[topic] = slices.DeleteFunc(c.claimants[topic], func(n ClaimNote) bool {
		if next.take(n.Time) != nil || x.hasJob(topic, n.Time, Receiver{}) {
			return false
		}
		n.IsQuestion, n.Time = false, NoLimit
		c.notes = append(c.notes, n)
		return true
	})
	if len(c.claimants[topic]) == 0 {
		delete(c.claimants, topic)
	}
}

// queuedJobs saves a search for each claimant, because most jobs are still in the order of their arrival.
type queuedJobs []Dispatched

func (f *flow[S]) listQueued() queuedJobs {
	if f == nil {
		return nil
	}
	return f.dispatched
}

// take returns a queued job or nil. Later calls ignore that job and all before it.
func (q *queuedJobs) take(since ticket.Time) *Dispatched {
	for i := range *q {
		if d := &(*q)[i]; d.Since == since && d.Stage == Queued {
			*q = (*q)[i+1:]
			return d
		}
	}
	return nil
}

// Divert is WouldOvertake for the jobs of one dispatcher, to which it reports a positive result. n is the question about the job.
func (x *Index[S]) Divert(n ClaimNote, to Receiver) bool {
	next := x.flows[n.Topic].listQueued()
	wouldOvertake := slices.ContainsFunc(x.claims.claimants[n.Topic], func(older ClaimNote) bool {
		if older.Peer != n.Peer || older.Time >= n.Time {
			return false
		}
		d := next.take(older.Time)
		return (d == nil || d.To != to) && x.hasJob(n.Topic, older.Time, to)
	})
	if wouldOvertake {
		n.IsQuestion, n.Time = false, 0
		x.claims.notes = append(x.claims.notes, n)
	}
	return wouldOvertake
}

// ReceiveClaimNote handles a note.
func (x *Index[S]) ReceiveClaimNote(self message.NodeID, n ClaimNote) {
	f, c := x.openFlow(n.Topic), &x.claims
	x.markChanged(f)
	switch {
	case n.IsQuestion:
		if c.claimants == nil {
			c.claimants = map[uint64][]ClaimNote{}
		}
		if !slices.Contains(c.claimants[n.Topic], n) {
			c.claimants[n.Topic] = append(c.claimants[n.Topic], n)
		}
	case n.Time == 0:
		for i := range f.dispatched {
			if d := &f.dispatched[i]; d.isClaim(self) && d.To.Member == n.Member {
				d.Stage = Inherited
			}
		}
	default:
		x.dropClaims(f, self, func(d Dispatched) bool { return d.ID == n.ID && n.Time > d.Since })
	}
}

func (x *Index[S]) dropClaims(f *flow[S], self message.NodeID, isDropped func(Dispatched) bool) {
	before := len(f.dispatched)
	f.dispatched = slices.DeleteFunc(f.dispatched, func(d Dispatched) bool { return d.isClaim(self) && isDropped(d) })
	if len(f.dispatched) < before {
		x.markChanged(f)
	}
}

// DropClaim ends the claim for a job that has come back to this node, so that claims never form a circle.
func (x *Index[S]) DropClaim(self message.NodeID, topic uint64, since ticket.Time) {
	if f := x.flows[topic]; f != nil {
		x.dropClaims(f, self, func(d Dispatched) bool { return d.Since == since })
	}
}

// CheckClaims drops the claims that point to unreachable nodes, and asks about the others once their jobs have left the outboxes. It
// looks at up to limit topics. Their order is random, so each gets its turn.
func (x *Index[S]) CheckClaims(self message.NodeID, limit int, isReachable func(message.NodeID) bool) {
	for topic, f := range x.flows {
		if limit == 0 {
			return
		}
		limit--
		x.dropClaims(f, self, func(d Dispatched) bool { return !isReachable(d.To.Node) })
		for _, d := range f.dispatched {
			if d.Stage == Underway && isReachable(d.To.Node) { // a claim follows the entry of its job in the outbox
				break
			}
			if d.isClaim(self) {
				x.claims.notes = append(x.claims.notes, ClaimNote{d.To.Node, true, topic, d.To.Member, d.ID, d.Since})
			}
		}
	}
}

// TakeClaimNotes returns the notes that have to be sent.
func (x *Index[S]) TakeClaimNotes() (notes []ClaimNote) {
	notes, x.claims.notes = x.claims.notes, nil
	return notes
}
