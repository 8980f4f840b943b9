// Package order keeps the jobs of each topic in order, for the policy by_topic. It has no locks, no clock and no I/O.
//
// A job is dispatched only when no node has an older job of its topic. Each partition has an Index of the jobs on its own node: this
// file has the waiting ones, and dispatched.go those in outboxes and queues. grant.go asks the other nodes. See ../DESIGN.md.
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
	// Since is the time at which the job was accepted. It orders the jobs on all nodes, and through all attempts.
	Since   ticket.Time
	Segment S
	Seq     uint64
}

// NoLimit is later than every job.
const NoLimit ticket.Time = math.MaxInt64

// Group is the state of the partition that the decisions depend on.
type Group struct {
	Pool *dispatch.Pool
	// HasRetries says that a member gets one job of a topic at a time, because that job may still fail.
	HasRetries bool
	// Horizon says that the index has all jobs on this node that are older. GrantHorizon takes its place for the requests about topics
	// of which no job waits here, and is never later.
	Horizon, GrantHorizon ticket.Time
	// Latest is not older than any job in the index, and is older than any job that this node will accept.
	Latest ticket.Time
	// IsStopped says that the partition may not dispatch. It answers other nodes even then.
	IsStopped bool
	// Peers have to grant each job. Nothing waits for the jobs that are on their way to a node in GivenUp. Neither slice may change.
	Peers, GivenUp []message.NodeID
	// Heard has Note.Heard for a new request to each of the Peers. It may not change either.
	Heard []ticket.Time
}

// Index lists the jobs of a partition by the hash of their topic. Of the waiting jobs, it has only those that the partition has
// looked at. The zero value is empty.
type Index[S Segment] struct {
	flows map[uint64]*flow[S]
	size  int // the number of waiting jobs
	// changed has the flows that Review has to look at.
	changed fifo.Queue[*flow[S]]
	// beyondHorizon and beyondGrantHorizon have the flows that wait for those times to advance.
	beyondHorizon, beyondGrantHorizon flowHeap[S]
	// lines has the flows that wait only for the room of their member, and woken the members that may have room.
	lines map[*dispatch.Worker]*flowHeap[S]
	woken fifo.Queue[*dispatch.Worker]

	notes       fifo.Queue[Note]
	lastRequest uint64
	departures  departures
}

// flow is the state of one topic on this node.
type flow[S Segment] struct {
	topic     uint64
	attempted attemptedJobs[S]
	fresh     freshJobs[S]
	// refusers are those of the first job, once it has been read.
	refusers   []uint64
	dispatched []Dispatched
	grant      grant
	// requests are those of other nodes that have no answer yet, at most one of each.
	requests []Note
	// horizonAt and grantHorizonAt are its earliest entries in the heaps of the Index, or 0.
	horizonAt, grantHorizonAt ticket.Time

	isChanged, isInLine bool
}

// Len returns the number of waiting jobs.
func (x *Index[S]) Len() int { return x.size }

// IsEmpty reports whether the index has neither jobs nor requests.
func (x *Index[S]) IsEmpty() bool { return len(x.flows) == 0 }

// Bytes estimates the memory of the index.
func (x *Index[S]) Bytes() int {
	const jobBytes, topicBytes = 32, 360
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
	isEmpty := len(f.attempted.refs)+len(f.fresh)+len(f.dispatched)+len(f.requests) == 0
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
	if !isFresh || ref.Since < f.grant.since { // the other nodes have to learn of this job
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
	for range min(limit, x.changed.Len()) {
		f := x.changed.PopFront()
		f.isChanged = false
		x.answerRequests(g, f)
		if first, w := x.prepareNext(g, f); w != nil && !f.isInLine {
			x.lineUp(f, first.Since, w)
		}
		x.deleteIfUnused(f)
	}
	return x.changed.Len() == 0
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
	if first.Since > g.Horizon {
		x.beyondHorizon.pushOnce(f, first.Since, &f.horizonAt)
		return first, nil
	}
	w := g.Pool.FindByTopic(f.topic, f.refusers)
	if w == nil && g.Pool.HaveAllRefused(f.refusers) { // the partition gives the job up in this member's turn
		w = g.Pool.FindByTopic(f.topic, nil)
	}
	if w == nil {
		return first, nil
	}
	kind := first.Segment.Kind()
	isNextHere := kind != Retrying && first.Since <= f.findLimit(g, first.Since, ReceiverOf(w), dispatching)
	// Until it gets a request, another node may keep sending jobs behind one that has returned.
	mayBeFollowed := kind != Fresh && !g.HasRetries
	if isNextHere || mayBeFollowed {
		if isGranted := x.obtainGrant(g, f, first.Since, w); isGranted && isNextHere {
			return first, w
		}
	}
	return first, nil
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
	if len(*line) == 0 {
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
	ref, receiver := x.prepareNext(g, f)
	return Turn[S]{Topic: f.topic, Ref: ref, Worker: w}, receiver == w
}

// SetRefusers names the members that may not get the job of a turn.
func (x *Index[S]) SetRefusers(t Turn[S], refusers []uint64) { x.flows[t.Topic].refusers = refusers }

// Choose returns the member for a new job that is in no segment, or nil if the job has to wait.
func (x *Index[S]) Choose(g *Group, topic uint64, since ticket.Time) *dispatch.Worker {
	if len(g.Peers) > 0 || g.IsStopped || since > g.Horizon {
		return nil
	}
	w := g.Pool.FindByTopic(topic, nil)
	if w == nil || !w.HasRoom() {
		return nil
	}
	if f := x.flows[topic]; f != nil && since > f.findLimit(g, since, ReceiverOf(w), dispatching) {
		return nil
	}
	return w
}
