// Package order keeps the jobs of each topic in order, for the policy by_topic. It has no locks, no clock and no I/O.
//
// A job is dispatched only when no node has an older job of its topic. The exception is a group without retries, in which a job may
// follow older ones into the queue of the same member. Each partition has an Index of the jobs on its own node, and a job passes three
// checks:
//
//  1. Its own node has no job that it has to wait for (flow.mayDispatch).
//  2. Each other node has answered that it has none either (Index.obtainGrant, flow.findGrantLimit).
//  3. No older job has left the member's queue while the job was on its way there (Index.WouldOvertake).
//
// The methods that report a change record it, and mark its topic. Review then takes the decisions for the marked topics, and the
// partition collects them with TakeTurn and TakeNotes.
//
// This file has the waiting jobs, dispatched.go those in outboxes and queues, and grant.go the exchange with the other nodes.
// ../DESIGN.md has the rules. TestSearchNeedsEachRule logs, for each rule of its model, an execution that fails without the rule.
package order

import (
	"math"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Kind describes the jobs of a segment.
type Kind byte

// The kinds.
const (
	// Fresh jobs have not been with a member.
	Fresh Kind = iota
	// Returned jobs may be dispatched again.
	Returned
	// Retrying jobs wait for the time of their next attempt.
	Retrying
)

// Segment is a list of waiting jobs. The zero value is no segment.
type Segment interface {
	comparable
	Kind() Kind
}

// Ref is the place of a waiting job.
type Ref[S Segment] struct {
	// Since is the time at which the job was accepted. It orders the jobs on all nodes, and through all attempts. It is never 0, so a
	// limit or a horizon of 0 lets no job pass.
	Since   ticket.Time
	Segment S
	Seq     uint64
}

// NoLimit is later than every job.
const NoLimit ticket.Time = math.MaxInt64

// Group is the state of the partition that the decisions depend on.
type Group struct {
	Pool *dispatch.Pool
	// HasRetries says that a member gets one job of a topic at a time, because that job may fail and leave the later ones behind.
	HasRetries bool
	// IsLockstep says that no job gets its turn while an older one waits only for the room of its member.
	IsLockstep bool

	// Horizon is the time up to which the index is complete: it has every older job on this node. A job that the index lacks may be of
	// any topic, so nothing younger than Horizon is dispatched or granted.
	Horizon ticket.Time
	// GrantHorizon takes the place of Horizon for the requests about topics of which no job waits here. The partition lowers it to keep
	// further topics out of a full index.
	//
	// Invariant: GrantHorizon <= Horizon.
	GrantHorizon ticket.Time
	// Latest is the limit of a new request. A node that gets the request gives later times to the jobs that it accepts from then on, so
	// a new job cannot make its answer wrong.
	//
	// Invariant: Latest is not older than any waiting job in the index, and is older than any job that this node will accept.
	Latest ticket.Time

	// IsStopped says that the partition may not dispatch. It answers other nodes even then.
	IsStopped bool

	// Peers are the nodes that have to grant each job. Grants keep this slice and Heard, so the caller must not modify their elements.
	Peers []message.NodeID
	// Heard has Note.Heard for a new request to each of the Peers, in the same order.
	Heard []ticket.Time
	// GivenUp are the nodes for which the group no longer waits. Nothing waits for the jobs that are on their way to them either.
	GivenUp []message.NodeID
}

// Index lists the jobs of a partition by the hash of their topic. Of the waiting jobs, it has only those that the partition has
// looked at. The zero value is empty.
type Index[S Segment] struct {
	// flows has each topic with a job or an unanswered request. Review deletes the others. The queues and heaps below may still refer
	// to a deleted flow, which is harmless because such a flow stays empty.
	flows map[uint64]*flow[S]
	// size is the number of waiting jobs in all flows.
	size int

	// changed has the flows that Review has to look at. No timer looks at the others, so whatever can let a topic continue has to put
	// its flow here.
	//
	// Invariant: a flow is in changed once if its isChanged is set, and otherwise not at all.
	changed fifo.Queue[*flow[S]]
	// beyondHorizon and beyondGrantHorizon have the flows that wait for those times to advance, by the time that they need.
	beyondHorizon, beyondGrantHorizon flowHeap[S]

	// lines has for each member the flows that were waiting only for its room when they were reviewed, by the age of their first job.
	// An entry stays when its flow changes, so TakeTurn repeats the checks.
	lines map[*dispatch.Worker]*flowHeap[S]
	// woken has the members whose lines TakeTurn has to look at. It may have a member twice, or one without room.
	//
	// Invariant: each of them has a line, which may be empty. A member that has room and a flow in its line is among them.
	woken fifo.Queue[*dispatch.Worker]
	// isLockstep is Group.IsLockstep at the last Review. While it is set, that invariant does not hold; see wakeOldest.
	isLockstep bool

	// notes have not been taken by TakeNotes yet. They have to be sent in this order.
	notes fifo.Queue[Note]
	// lastRequest is the number of the latest request. All topics share it, so a flow that is deleted and opened again cannot mistake
	// an old answer for that to its own request.
	lastRequest uint64
	// departures is not a part of the flows, because it has to outlast the last job of a topic.
	departures departures
}

// flow is the state of one topic on this node.
type flow[S Segment] struct {
	topic uint64

	// attempted and fresh are the waiting jobs. Only the oldest of them all, the first job, can be dispatched.
	attempted attemptedJobs[S]
	fresh     freshJobs[S]
	// refusers are the members that may not get the first job. They are stored with the job, so they are nil until the partition has
	// read it and called SetRefusers. They are reset when a job is removed, or an attempted one is added.
	refusers []uint64

	// dispatched has the jobs in the outboxes and queues of this node. A job that has returned can be here as Left, and among the
	// waiting ones too.
	dispatched dispatchedSet

	// grant is the latest request of this node, with the answers so far.
	grant grant
	// requests are those of other nodes that have no answer yet.
	//
	// Invariant: there is at most one of each node, because a node ignores the answers to all but its latest request.
	requests []Note

	// horizonAt and grantHorizonAt keep each review from adding another entry to the heaps of the Index.
	//
	// Invariant: each is 0, or the time of an entry that the flow has in that heap.
	horizonAt, grantHorizonAt ticket.Time

	// isChanged and isInLine say that the flow is in Index.changed, and in one of Index.lines.
	isChanged, isInLine bool
}

// Len returns the number of waiting jobs.
func (x *Index[S]) Len() int { return x.size }

// IsEmpty reports whether the index has neither jobs nor requests.
func (x *Index[S]) IsEmpty() bool { return len(x.flows) == 0 }

// Bytes estimates the memory of the index.
func (x *Index[S]) Bytes() int {
	const jobBytes, topicBytes = 32, 390
	return x.size*jobBytes + len(x.flows)*topicBytes
}

func (x *Index[S]) openFlow(topic uint64) *flow[S] {
	f := x.flows[topic]
	if f == nil {
		if x.flows == nil {
			x.flows = map[uint64]*flow[S]{}
		}
		f = &flow[S]{topic: topic}
		x.flows[topic] = f
	}
	return f
}

func (x *Index[S]) markChanged(f *flow[S]) {
	if !f.isChanged {
		f.isChanged = true
		x.changed.Push(f)
	}
}

func (x *Index[S]) deleteIfUnused(f *flow[S]) {
	isEmpty := len(f.attempted.refs)+len(f.fresh)+len(f.dispatched.jobs)+len(f.requests) == 0
	if isEmpty && x.flows[f.topic] == f { // a heap may have kept a flow that was deleted before
		delete(x.flows, f.topic)
	}
	if len(x.flows) == 0 {
		x.flows = nil // a map keeps the memory of its peak
	}
}

// Add records a waiting job. The fresh jobs of a segment have to be added in their order.
func (x *Index[S]) Add(topic uint64, ref Ref[S]) {
	f, isFresh := x.openFlow(topic), ref.Segment.Kind() == Fresh
	if isFresh {
		f.fresh.add(ref)
	} else {
		f.attempted.add(ref)
		f.refusers = nil
	}
	// The grant may cover this job's time, but the other nodes may have grants for younger jobs too. A new request shortens those.
	if !isFresh || ref.Since < f.grant.since {
		f.grant = grant{}
	}
	x.size++
	x.markChanged(f)
}

// Remove forgets a job that has left its segment.
func (x *Index[S]) Remove(topic uint64, ref Ref[S]) {
	f := x.flows[topic]
	if f == nil || !f.attempted.remove(ref) && !f.fresh.remove(ref) {
		return
	}
	f.refusers = nil
	x.size--
	x.markChanged(f)
}

// RemoveAll forgets all waiting jobs.
func (x *Index[S]) RemoveAll() {
	for _, f := range x.flows {
		f.attempted, f.fresh = attemptedJobs[S]{}, nil
		f.refusers = nil
	}
	x.size = 0
	x.ForgetGrants()
}

// Reassign has to be called when topics may belong to other members than before.
func (x *Index[S]) Reassign() {
	x.lines = nil
	x.woken.Clear()
	for _, f := range x.flows {
		f.isInLine = false
		x.markChanged(f)
	}
}

// Wake has to be called when the credit of a member has changed.
func (x *Index[S]) Wake(w *dispatch.Worker) {
	if line := x.lines[w]; line != nil && len(*line) > 0 && w.HasRoom() {
		x.woken.Push(w)
	}
}

// Review looks at up to limit topics that have changed, and reports whether none is left. It answers and makes requests, and lines
// up the topics that may continue.
func (x *Index[S]) Review(g *Group, limit int) bool {
	x.markWithinHorizons(g)
	for range min(limit, x.changed.Len()) {
		f := x.changed.PopFront()
		f.isChanged = false
		x.answerRequests(g, f)
		// A flow that is in a line already needs prepareNext too, because it may have lost its grant.
		if first, w := x.prepareNext(g, f); w != nil && !f.isInLine {
			x.lineUp(f, first.Since, w)
		}
		x.deleteIfUnused(f)
	}
	switch {
	case g.IsLockstep:
		x.wakeOldest()
	case x.isLockstep:
		for w := range x.lines {
			x.Wake(w)
		}
	}
	x.isLockstep = g.IsLockstep
	return x.changed.Len() == 0
}

// wakeOldest leaves only the member with the oldest job in woken, and only if it has room.
func (x *Index[S]) wakeOldest() {
	for x.woken.Len() > 0 {
		x.woken.PopFront()
	}
	var oldest *dispatch.Worker
	since := NoLimit
	for w, line := range x.lines {
		if line.hasUntil(since - 1) {
			oldest, since = w, (*line)[0].at
		}
	}
	if oldest != nil {
		x.Wake(oldest)
	}
}

// markWithinHorizons marks the flows for which a horizon has advanced far enough.
func (x *Index[S]) markWithinHorizons(g *Group) {
	for x.beyondHorizon.hasUntil(g.Horizon) {
		f := x.beyondHorizon.pop()
		f.horizonAt = 0
		x.markChanged(f)
	}
	for x.beyondGrantHorizon.hasUntil(g.GrantHorizon) {
		f := x.beyondGrantHorizon.pop()
		f.grantHorizonAt = 0
		x.markChanged(f)
	}
}

// findFirst returns the oldest waiting job. If there is none, its time is NoLimit.
func (f *flow[S]) findFirst() Ref[S] {
	first := Ref[S]{Since: NoLimit}
	if len(f.attempted.refs) > 0 {
		first = f.attempted.refs[0]
	}
	for _, list := range f.fresh {
		if list.refs[0].Since < first.Since {
			first = list.refs[0]
		}
	}
	return first
}

// prepareNext returns the first job of the topic and its member, even if that has no room. The member is nil if there is no job, or it
// has to wait for something else. If that is a grant, prepareNext requests it.
func (x *Index[S]) prepareNext(g *Group, f *flow[S]) (Ref[S], *dispatch.Worker) {
	first := f.findFirst()
	if first.Since == NoLimit || g.IsStopped {
		return first, nil
	}
	if first.Since > g.Horizon { // an older job of the topic may still be missing from the index
		x.beyondHorizon.pushOnce(f, first.Since, &f.horizonAt)
		return first, nil
	}
	w := f.findMember(g)
	if w == nil { // Reassign follows when a member comes online
		return first, nil
	}
	// A retrying job is never next, and so stops its topic. When it is due, the partition adds it again as a returned one.
	kind := first.Segment.Kind()
	isNextHere := kind != Retrying && f.mayDispatch(g, first.Since, ReceiverOf(w))
	// A job that has returned needs a request even if it cannot go yet. Until another node gets that request, it may keep sending
	// younger jobs to the member, under a grant from the time when this job was in the member's queue.
	mustStopFollowers := kind != Fresh && !g.HasRetries
	if isNextHere || mustStopFollowers {
		if isGranted := x.obtainGrant(g, f, first.Since, w); isGranted && isNextHere {
			return first, w
		}
	}
	return first, nil
}

// findMember returns the member in whose turn the first job leaves its segment, or nil.
func (f *flow[S]) findMember(g *Group) *dispatch.Worker {
	w := g.Pool.FindByTopic(f.topic, f.refusers)
	if w == nil && g.Pool.HaveAllRefused(f.refusers) { // the partition gives the job up in this member's turn
		return g.Pool.FindByTopic(f.topic, nil)
	}
	return w
}

func (x *Index[S]) lineUp(f *flow[S], since ticket.Time, w *dispatch.Worker) {
	line := x.lines[w]
	if line == nil {
		if x.lines == nil {
			x.lines = map[*dispatch.Worker]*flowHeap[S]{}
		}
		line = new(flowHeap[S])
		x.lines[w] = line
	}
	if len(*line) == 0 { // otherwise the member is in woken already, or has no room and waits for Wake
		x.woken.Push(w)
	}
	f.isInLine = true
	line.push(f, since)
}

// Turn is a job that may be dispatched to a member now.
type Turn[S Segment] struct {
	Topic  uint64
	Ref    Ref[S]
	Worker *dispatch.Worker
}

// HasTurns reports whether TakeTurn may be called.
func (x *Index[S]) HasTurns() bool { return x.woken.Len() > 0 }

// TakeTurn looks at the topic with the oldest job in a line, and returns false if that cannot continue after all. The job stays in the
// index. The next Review lines its topic up again.
func (x *Index[S]) TakeTurn(g *Group) (Turn[S], bool) {
	w := x.woken.Front()
	line := x.lines[w]
	if len(*line) == 0 || !w.HasRoom() {
		x.woken.PopFront()
		return Turn[S]{}, false
	}
	f := line.pop()
	f.isInLine = false
	x.markChanged(f)
	// Since the flow was lined up, it may have got an older job, lost its grant, or gone to another member.
	ref, receiver := x.prepareNext(g, f)
	return Turn[S]{Topic: f.topic, Ref: ref, Worker: w}, receiver == w
}

// SetRefusers names the members that may not get the job of a turn.
func (x *Index[S]) SetRefusers(t Turn[S], refusers []uint64) { x.flows[t.Topic].refusers = refusers }

// Choose returns the member for a new job that is in no segment, or nil if the job has to wait. Only a node without peers can
// dispatch such a job, because a grant takes a round trip.
func (x *Index[S]) Choose(g *Group, topic uint64, since ticket.Time) *dispatch.Worker {
	if len(g.Peers) > 0 || g.IsStopped || since > g.Horizon {
		return nil
	}
	w := g.Pool.FindByTopic(topic, nil)
	if w == nil || !w.HasRoom() {
		return nil
	}
	if f := x.flows[topic]; f != nil && !f.mayDispatch(g, since, ReceiverOf(w)) {
		return nil
	}
	return w
}
