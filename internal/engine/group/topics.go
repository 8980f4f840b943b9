package group

import (
	"slices"
	"sort"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// topicIndex lists the jobs of a partition by topic, for the policy by_topic. It has only the jobs that the partition has looked at
// and could not dispatch, and can be rebuilt from the segments at any time. See bytopic.go for its use, and claims.go for other nodes.
type topicIndex struct {
	flows map[uint64]*flow // by the hash of the topic
	size  int              // the number of jobs
	// changed has the flows that have to be looked at again.
	changed fifo.Queue[*flow]
	// lines has the flows that wait only for the room of their member, and woken the members that may have room.
	lines map[*dispatch.Worker]*fifo.Queue[*flow]
	woken fifo.Queue[*dispatch.Worker]
}

// flow is the state of one topic on this node.
type flow struct {
	topic uint64
	// attempted has the jobs that have returned from a member, by age. They precede the fresh ones.
	attempted, fresh []jobRef
	// refusers are those of the first job, once it has been read.
	refusers []uint64
	// inFlight has the jobs of the members on this node.
	inFlight  []inFlightJob
	claims    []*claim
	claimants []claimant

	isChanged, isInLine bool
}

// jobRef is the place of a job.
type jobRef struct {
	segment *segment
	seq     uint64
	since   ticket.Time
}

type inFlightJob struct {
	dispatchID ticket.ID
	member     uint64
	since      ticket.Time
}

// hasAttempted reports whether the jobs of a segment may have been with a member.
func (s *segment) hasAttempted() bool { return s.class == classReturned || s.class == classRetry }

func (x *topicIndex) openFlow(topic uint64) *flow {
	f := x.flows[topic]
	if f == nil {
		if x.flows == nil {
			x.flows = map[uint64]*flow{}
		}
		f = &flow{topic: topic}
		x.flows[topic] = f
	}
	return f
}

// markChanged has the flow looked at in the partition's next advance.
func (x *topicIndex) markChanged(f *flow) {
	if !f.isChanged {
		f.isChanged = true
		x.changed.Push(f)
	}
}

func (x *topicIndex) deleteIfUnused(f *flow) {
	if len(f.attempted)+len(f.fresh)+len(f.inFlight)+len(f.claims)+len(f.claimants) == 0 && !f.isChanged && x.flows[f.topic] == f {
		delete(x.flows, f.topic)
	}
	if len(x.flows) == 0 {
		x.flows = nil // a map keeps the memory of its peak
	}
}

// add records the job that follows s.indexed.
func (x *topicIndex) add(s *segment, it *disklist.Item) {
	f := x.openFlow(dispatch.HashTopic(it.Message.Topic))
	ref := jobRef{segment: s, seq: it.Seq, since: it.Entry.Job.Since}
	if s.hasAttempted() {
		at := sort.Search(len(f.attempted), func(i int) bool { return f.attempted[i].since > ref.since })
		f.attempted = slices.Insert(f.attempted, at, ref)
	} else {
		f.fresh = append(f.fresh, ref)
	}
	s.indexed = it.Seq
	x.size++
	x.markChanged(f)
}

// remove has to be called for each job that leaves a segment.
func (x *topicIndex) remove(s *segment, it *disklist.Item) {
	if it.Seq > s.indexed {
		return
	}
	if f := x.flows[dispatch.HashTopic(it.Message.Topic)]; f != nil {
		x.removeRef(f, jobRef{segment: s, seq: it.Seq, since: it.Entry.Job.Since})
	}
}

func (x *topicIndex) removeRef(f *flow, ref jobRef) {
	list := &f.fresh
	if ref.segment.hasAttempted() {
		list = &f.attempted
	}
	switch at := slices.Index(*list, ref); {
	case at < 0:
		return
	case len(*list) == 1:
		*list = nil
	default: // it is usually near the front
		copy((*list)[1:], (*list)[:at])
		*list = (*list)[1:]
	}
	f.refusers = nil
	x.size--
	x.markChanged(f)
}

// first returns the next job of the topic.
func (f *flow) first() (ref jobRef, ok bool) {
	switch {
	case len(f.attempted) > 0:
		return f.attempted[0], true
	case len(f.fresh) > 0:
		return f.fresh[0], true
	}
	return jobRef{}, false
}

// lineUp lets a flow wait for the room of its member.
func (x *topicIndex) lineUp(f *flow, w *dispatch.Worker) {
	line := x.lines[w]
	if line == nil {
		if x.lines == nil {
			x.lines = map[*dispatch.Worker]*fifo.Queue[*flow]{}
		}
		line = new(fifo.Queue[*flow])
		x.lines[w] = line
	}
	if line.Len() == 0 {
		x.woken.Push(w)
	}
	f.isInLine = true
	line.Push(f)
}

// wake reports that a member may have room.
func (x *topicIndex) wake(w *dispatch.Worker) {
	if line := x.lines[w]; line != nil && line.Len() > 0 && w.HasRoom() {
		x.woken.Push(w)
	}
}

// dissolveLines is called when topics may belong to other members than before.
func (x *topicIndex) dissolveLines() {
	x.lines = nil
	x.woken.Clear()
	for _, f := range x.flows {
		f.isInLine = false
		x.markChanged(f)
	}
}

// resetIndex forgets the waiting jobs, because segments have come or gone, or may no longer be dispatched.
func (p *partition) resetIndex() {
	for _, s := range p.segments {
		s.indexed = 0
	}
	for _, f := range p.topics.flows {
		f.attempted, f.fresh = nil, nil
		f.refusers = nil
	}
	p.topics.size = 0
	p.topics.dissolveLines()
}
