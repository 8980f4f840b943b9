// Package order keeps the jobs of each topic in order, for the policy by_topic. It has no locks, no clock and no I/O.
//
// Each partition has an Index. This file has its waiting jobs, and claims.go has the jobs that have been dispatched.
// ../DESIGN.md describes the rules.
package order

import (
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Job identifies a job of one topic on all nodes, and through all attempts.
type Job struct {
	// Since is the time at which the job was accepted. It orders the jobs, and is unique among those of one Origin.
	Since  ticket.Time
	Origin message.NodeID
}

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
	Job
	Segment S
	Seq     uint64
}

// Group is the state of the group that the choice of a member depends on.
type Group struct {
	Pool *dispatch.Pool
	// HasRetries says that a member gets one job of a topic at a time, because that job may still fail.
	HasRetries bool
}

// Index lists the jobs of a partition by the hash of their topic. Of the waiting jobs, it has only those that the partition has
// looked at. The zero value is empty.
type Index[S Segment] struct {
	flows map[uint64]*flow[S]
	size  int // the number of waiting jobs
	// changed has the flows that Review has to look at.
	changed fifo.Queue[*flow[S]]
	// lines has the flows that wait only for the room of their member, and woken the members that may have room.
	lines map[*dispatch.Worker]*fifo.Queue[*flow[S]]
	woken fifo.Queue[*dispatch.Worker]
	notes fifo.Queue[Note]
}

// flow is the state of one topic on this node.
type flow[S Segment] struct {
	topic uint64
	// The attempted jobs precede the fresh ones.
	attempted attemptedJobs[S]
	fresh     freshJobs[S]
	// refusers are those of the first job, once it has been read.
	refusers []uint64
	claims   []*claim

	isChanged, isInLine bool
}

// Len returns the number of waiting jobs.
func (x *Index[S]) Len() int { return x.size }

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
	isEmpty := len(f.attempted.refs)+len(f.fresh)+len(f.claims) == 0
	if isEmpty && x.flows[f.topic] == f { // a line may have kept a flow that was deleted before
		delete(x.flows, f.topic)
	}
	if len(x.flows) == 0 {
		x.flows = nil // a map keeps the memory of its peak
	}
}

// Add records a waiting job. Fresh jobs have to be added in their order.
func (x *Index[S]) Add(topic uint64, ref Ref[S]) {
	f := x.openFlow(topic)
	if ref.Segment.Kind() == Fresh {
		f.fresh.add(ref)
	} else {
		f.attempted.add(ref)
		f.refusers = nil
	}
	x.size++
	x.markChanged(f)
}

func (f *flow[S]) hasAttempted(job Job) bool {
	return f.attempted.find(job.Since, func(ref Ref[S]) bool { return ref.Job == job }) >= 0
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

// RemoveAll forgets all waiting jobs, and keeps the claims.
func (x *Index[S]) RemoveAll() {
	for _, f := range x.flows {
		f.attempted, f.fresh = attemptedJobs[S]{}, nil
		f.refusers = nil
	}
	x.size = 0
	x.Reassign()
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
	if line := x.lines[w]; line != nil && line.Len() > 0 && w.HasRoom() {
		x.woken.Push(w)
	}
}

// HasChanges reports whether Review has work.
func (x *Index[S]) HasChanges() bool { return x.changed.Len() > 0 }

// Review looks at up to limit topics that have changed. It ends the claims of finished jobs, and lines up the topics that may
// continue. A returned or retrying job that has not been added by now counts as finished.
func (x *Index[S]) Review(g Group, limit int) {
	for range min(limit, x.changed.Len()) {
		f := x.changed.PopFront()
		f.isChanged = false
		x.endFinishedClaims(f)
		if !f.isInLine {
			if _, w := f.findNext(g); w != nil {
				x.lineUp(f, w)
			}
		}
		x.deleteIfUnused(f)
	}
}

// findNext returns the first job of the topic and its member, even if that has no room. The member is nil if there is no job, or it
// has to wait for something else.
func (f *flow[S]) findNext(g Group) (first Ref[S], w *dispatch.Worker) {
	list := f.attempted.refs
	if len(list) == 0 && len(f.fresh) > 0 {
		list = f.fresh[0].refs
	}
	if len(list) == 0 || list[0].Segment.Kind() == Retrying {
		return first, nil
	}
	w = g.Pool.FindByTopic(f.topic, f.refusers)
	if w == nil && g.Pool.HaveAllRefused(f.refusers) { // the partition gives the job up in this member's turn
		w = g.Pool.FindByTopic(f.topic, nil)
	}
	if w == nil || f.isBlocked(g, list[0].Job, w) {
		return first, nil
	}
	return list[0], w
}

func (x *Index[S]) lineUp(f *flow[S], w *dispatch.Worker) {
	line := x.lines[w]
	if line == nil {
		if x.lines == nil {
			x.lines = map[*dispatch.Worker]*fifo.Queue[*flow[S]]{}
		}
		line = new(fifo.Queue[*flow[S]])
		x.lines[w] = line
	}
	if line.Len() == 0 {
		x.woken.Push(w)
	}
	f.isInLine = true
	line.Push(f)
}

// Turn is a job that may be dispatched to a member now.
type Turn[S Segment] struct {
	Topic  uint64
	Ref    Ref[S]
	Worker *dispatch.Worker
}

// HasTurns reports whether TakeTurn may be called.
func (x *Index[S]) HasTurns() bool { return x.woken.Len() > 0 }

// TakeTurn looks at the next topic in a line, and returns false if that cannot continue after all. The job stays in the index. The
// next Review puts its topic at the end of the line, so the topics of a member take turns.
func (x *Index[S]) TakeTurn(g Group) (Turn[S], bool) {
	w := x.woken.Front()
	line := x.lines[w]
	if line.Len() == 0 || !w.HasRoom() {
		x.woken.PopFront()
		return Turn[S]{}, false
	}
	f := line.PopFront()
	f.isInLine = false
	x.markChanged(f)
	ref, receiver := f.findNext(g)
	return Turn[S]{Topic: f.topic, Ref: ref, Worker: w}, receiver == w
}

// SetRefusers names the members that may not get the job of a turn.
func (x *Index[S]) SetRefusers(t Turn[S], refusers []uint64) { x.flows[t.Topic].refusers = refusers }

// Choose returns the member for a new job in a partition without waiting jobs, or nil if the job has to wait.
func (x *Index[S]) Choose(g Group, topic uint64, job Job) *dispatch.Worker {
	w := g.Pool.FindByTopic(topic, nil)
	if w == nil || !w.HasRoom() {
		return nil
	}
	if f := x.flows[topic]; f != nil && f.isBlocked(g, job, w) {
		return nil
	}
	return w
}
