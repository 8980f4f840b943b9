package order

import (
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// claim says where this node has last seen an unfinished job. Each node that the job has passed has exactly one, and younger jobs of
// the topic wait for it. A claim points only in the direction in which the job has last left, so claims never form a circle.
type claim struct {
	job   Job
	state state
	// latest is the dispatch with which the job has last arrived or left.
	latest Dispatch
	// isRecent: the job was dispatched since the last CheckClaims.
	isRecent bool
	// claimants are the nodes that have dispatched the job to this one, each with its latest dispatch. This node may be among them.
	claimants []Dispatch
}

type state byte

const (
	// dispatched: the job is on its way to latest.Member, or that member's node has not reported on it.
	dispatched state = iota
	// diverted is dispatched, but the job may have left the member, so no younger one may follow it.
	diverted
	// inFlight: the job is in the queue of latest.Member, on this node.
	inFlight
	// released: the job is among the attempted ones of this node. Otherwise it is finished, and Review ends the claim.
	released
)

func (c *claim) awaitsReport() bool { return c.state == dispatched || c.state == diverted }

// Dispatch is one transfer of a job from a partition to a member.
type Dispatch struct {
	ID       ticket.ID
	From, To message.NodeID
	// Member is the hash of the client id.
	Member uint64
	// Only the dispatcher knows Worker and Ticket. Ticket identifies the job's entry in an outbox. A Handover has neither.
	Worker *dispatch.Worker
	Ticket ticket.ID
}

// isBlocked reports whether a job has to wait for an older one before it goes to a member.
func (f *flow[S]) isBlocked(g Group, job Job, w *dispatch.Worker) bool {
	return slices.ContainsFunc(f.claims, func(c *claim) bool {
		return c.job.Since < job.Since && (g.HasRetries || !c.isWith(w))
	})
}

// isWith reports whether a job that is dispatched to a member now would wait behind the claimed one, as far as this node knows.
func (c *claim) isWith(w *dispatch.Worker) bool {
	if c.state == inFlight {
		return c.latest.To == w.Node && c.latest.Member == w.Hash()
	}
	return c.state == dispatched && c.latest.Worker == w
}

func (x *Index[S]) listClaims(topic uint64) []*claim {
	if f := x.flows[topic]; f != nil {
		return f.claims
	}
	return nil
}

func (x *Index[S]) openClaim(topic uint64, job Job) *claim {
	f := x.openFlow(topic)
	at := slices.IndexFunc(f.claims, func(c *claim) bool { return c.job == job })
	if at < 0 {
		at, f.claims = len(f.claims), append(f.claims, &claim{job: job})
	}
	return f.claims[at]
}

// enter is the only function that changes the state of a claim.
func (x *Index[S]) enter(topic uint64, c *claim, s state) {
	c.state = s
	x.markChanged(x.flows[topic])
}

// RecordDispatch records that a job has entered the outbox for a member.
func (x *Index[S]) RecordDispatch(topic uint64, job Job, d Dispatch) {
	c := x.openClaim(topic, job)
	c.latest, c.isRecent = d, true
	x.enter(topic, c, dispatched)
}

// WouldOvertake reports whether an arriving job has to go to the partition instead of its member. Its dispatcher has sent it behind an
// older job, and could not know that the older one has left the member.
func (x *Index[S]) WouldOvertake(topic uint64, job Job, d Dispatch) bool {
	return slices.ContainsFunc(x.listClaims(topic), func(c *claim) bool {
		isAhead := c.state == inFlight && c.latest.Member == d.Member
		isKnownToDispatcher := d.From == d.To || c.findClaimant(d.From) >= 0
		return c.job.Since < job.Since && !isAhead && isKnownToDispatcher
	})
}

func (c *claim) findClaimant(node message.NodeID) int {
	return slices.IndexFunc(c.claimants, func(d Dispatch) bool { return d.From == node })
}

func (c *claim) setClaimant(d Dispatch) {
	if at := c.findClaimant(d.From); at >= 0 {
		c.claimants[at] = d
	} else {
		c.claimants = append(c.claimants, d)
	}
}

// RecordArrival records that this node has taken a job for one of its members. If the job has gone to the partition instead,
// RecordDeparture has to follow.
func (x *Index[S]) RecordArrival(topic uint64, job Job, d Dispatch) {
	if x.WouldOvertake(topic, job, d) {
		x.divert(topic, d)
	}
	c := x.openClaim(topic, job)
	c.setClaimant(d)
	c.latest = d
	x.enter(topic, c, inFlight)
}

// divert keeps jobs from following the dispatched ones, here and on the dispatcher. The dispatcher would otherwise move its whole backlog
// to this node, and two nodes that disagree about the topic's member would pass the job back and forth.
func (x *Index[S]) divert(topic uint64, d Dispatch) {
	x.report(topic, d, timeDiverted)
	for _, c := range x.listClaims(topic) {
		if c.state == dispatched {
			x.enter(topic, c, diverted)
		}
	}
}

// RecordDeparture records that a job has left the queue of a member on this node, whether it is finished or not.
func (x *Index[S]) RecordDeparture(topic uint64, dispatchID ticket.ID) {
	if c := x.findInFlight(topic, dispatchID); c != nil {
		x.enter(topic, c, released)
	}
}

func (x *Index[S]) findInFlight(topic uint64, dispatchID ticket.ID) *claim {
	for _, c := range x.listClaims(topic) {
		if c.state == inFlight && c.latest.ID == dispatchID {
			return c
		}
	}
	return nil
}

func (x *Index[S]) endFinishedClaims(f *flow[S]) {
	f.claims = slices.DeleteFunc(f.claims, func(c *claim) bool {
		if c.state != released || f.hasAttempted(c.job) {
			return false
		}
		for _, d := range c.claimants {
			x.report(f.topic, d, timeFinished)
		}
		return true
	})
}

// Note is a question about a dispatch, or a report on one. Any note may be lost.
type Note struct {
	// Peer is the receiver of an outgoing note, which may be this node, and the sender of an incoming one.
	Peer          message.NodeID
	IsQuestion    bool
	Topic, Member uint64
	DispatchID    ticket.ID
	// Time is Job.Since in a question. In a report, a later time than that says that the job is finished.
	Time ticket.Time
}

// The special times in a report.
const (
	timeFinished ticket.Time = math.MaxInt64
	// timeDiverted: the job would have overtaken another one. Release 0.5.0 ignores such a report.
	timeDiverted ticket.Time = 0
)

func (x *Index[S]) report(topic uint64, d Dispatch, t ticket.Time) {
	x.notes.Push(Note{Peer: d.From, Topic: topic, Member: d.Member, DispatchID: d.ID, Time: t})
}

// TakeNotes yields the notes that have to be sent, including those that arise meanwhile.
func (x *Index[S]) TakeNotes(yield func(Note) bool) {
	for x.notes.Len() > 0 {
		if !yield(x.notes.PopFront()) {
			return
		}
	}
}

// Receive handles a note.
func (x *Index[S]) Receive(n Note) {
	if n.IsQuestion {
		x.answerQuestion(n)
		return
	}
	for _, c := range x.listClaims(n.Topic) {
		switch {
		case !c.awaitsReport():
		case n.Time == timeDiverted && c.latest.Member == n.Member:
			x.enter(n.Topic, c, diverted)
		case n.Time > c.job.Since && c.latest.ID == n.DispatchID:
			x.enter(n.Topic, c, released)
		}
	}
}

// answerQuestion reports a job that has never arrived as finished. For an unfinished job, it reports the time of the oldest one from
// the same node, because release 0.5.0 has one claim for all jobs of a member and shortens it to that time.
func (x *Index[S]) answerQuestion(n Note) {
	oldest, isKnown := timeFinished, false
	for _, c := range x.listClaims(n.Topic) {
		if at := c.findClaimant(n.Peer); at >= 0 {
			oldest = min(oldest, c.job.Since)
			isKnown = isKnown || c.claimants[at].ID == n.DispatchID
		}
	}
	if !isKnown {
		oldest = timeFinished
	}
	x.report(n.Topic, Dispatch{ID: n.DispatchID, From: n.Peer, Member: n.Member}, oldest)
}

// Progress is the state of a dispatch, as the dispatcher's outbox and links show it.
type Progress byte

// The values of Progress.
const (
	// Underway: the member's node has not accepted the job yet, so it cannot answer a question.
	Underway Progress = iota
	// Sent: the member's node has accepted the job, or the outbox has given it back.
	Sent
	// Unreachable: the member's node is down or cut off. The topic continues, which may cost order.
	Unreachable
)

// CheckClaims asks about the dispatches that were open at the previous call too, because a report may be lost, or a job may never have
// arrived. It looks at up to limit topics. Their order is random, so each gets its turn.
func (x *Index[S]) CheckClaims(limit int, findProgress func(Dispatch) Progress) {
	for topic, f := range x.flows {
		if limit == 0 {
			return
		}
		limit--
		for _, c := range f.claims {
			if c.awaitsReport() && !c.isRecent {
				x.checkClaim(topic, c, findProgress(c.latest))
			}
			c.isRecent = false
		}
	}
}

func (x *Index[S]) checkClaim(topic uint64, c *claim, p Progress) {
	switch d := c.latest; p {
	case Underway:
	case Sent:
		x.notes.Push(Note{Peer: d.To, IsQuestion: true, Topic: topic, Member: d.Member, DispatchID: d.ID, Time: c.job.Since})
	case Unreachable:
		x.enter(topic, c, released)
	}
}
