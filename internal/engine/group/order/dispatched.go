package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Receiver is the queue of a member on one node.
type Receiver struct {
	// Member is the hash of the client id. It is 0 for a job that goes to the node's partition.
	Member uint64
	Node   message.NodeID
}

// ReceiverOf returns the queue that a member has at present.
func ReceiverOf(w *dispatch.Worker) Receiver { return Receiver{Member: w.Hash(), Node: w.Node} }

// Dispatched is a job in an outbox or a queue of this node.
type Dispatched struct {
	// ID is the ticket in an outbox, and the DispatchID in a queue.
	ID    ticket.ID
	Since ticket.Time
	To    Receiver
	Stage Stage
	// Worker is the registration for which an Underway job was dispatched. After its end, the outbox may return that job and still
	// offer the younger ones for the next registration.
	Worker *dispatch.Worker
}

// Stage says which younger jobs have to wait for a dispatched one. No job is dispatched or granted to another receiver while an older
// one is in any stage, unless that one is stranded. For the same receiver, a younger job may:
//
//	stage of the older job   be dispatched here   be granted        enter the queue
//	Underway                 without retries      never             without retries
//	Queued                   without retries      without retries   without retries
//	Inherited                never                never             never
//	Left                     always               always            always
type Stage byte

// The stages.
const (
	// Underway is a job in an outbox whose offer has not been accepted.
	Underway Stage = iota
	// Queued is a job in its member's queue.
	Queued
	// Inherited is a job that has come with a session or from a previous process. Its queue may block it, and send later jobs first.
	Inherited
	// Left is a job that has left its outbox or queue, but that a crash could bring back.
	Left
)

// mayDispatch reports whether the jobs on this node let one of its own go to a receiver.
func (f *flow[S]) mayDispatch(g *Group, since ticket.Time, to Receiver) bool {
	if since >= f.dispatched.newest && f.dispatched.mayAllBeFollowed(g, to) {
		return since <= f.findFirst().Since
	}
	for i := range f.dispatched.jobs {
		switch d := &f.dispatched.jobs[i]; {
		case d.isStranded(g):
		case d.isUnderwayBehind(since):
			return false
		case d.Since < since && !d.mayBeFollowed(g, to):
			return false
		}
	}
	return since <= f.findFirst().Since
}

// findGrantLimit returns the time up to which the jobs on this node let those of another node go to a receiver. since is the first of
// the other node's jobs. If the result is older than that, the request has to wait.
func (f *flow[S]) findGrantLimit(g *Group, since ticket.Time, to Receiver) ticket.Time {
	limit := f.findFirst().Since
	for i := range f.dispatched.jobs {
		switch d := &f.dispatched.jobs[i]; {
		case d.isStranded(g):
		case d.isUnderwayBehind(since):
			return 0
		case d.Stage == Underway:
			// An outbox keeps the order only of its own jobs. That of the other node takes another way, and could arrive first.
			limit = min(limit, d.Since)
		case !d.mayBeFollowed(g, to):
			limit = min(limit, d.Since)
		}
	}
	return limit
}

// WouldOvertake reports whether an arriving job has to go to the partition instead of its member. Its dispatcher has sent it behind an
// older job, and could not know that the older one has left the member.
func (x *Index[S]) WouldOvertake(g *Group, topic uint64, since ticket.Time, to Receiver) bool {
	f := x.flows[topic]
	if f == nil {
		return false
	}
	if f.dispatched.mayAllBeFollowed(g, to) {
		return since > f.findFirst().Since
	}
	for i := range f.dispatched.jobs {
		switch d := &f.dispatched.jobs[i]; {
		case d.isStranded(g):
		case d.Stage == Left: // if it has returned to this node, it is among the waiting jobs too
		case d.Since < since && !d.mayBeFollowed(g, to):
			return true
		}
	}
	return since > f.findFirst().Since
}

// isStranded reports whether a job is in an outbox that waits until its node returns. The topic continues without such a job. A
// takeover does not free the jobs for a partition, so these are stranded as soon as their node is no longer asked.
func (d *Dispatched) isStranded(g *Group) bool {
	if d.Stage != Underway {
		return false
	}
	return slices.Contains(g.GivenUp, d.To.Node) || d.To.Member == 0 && !slices.Contains(g.Peers, d.To.Node)
}

// isUnderwayBehind reports whether a job is on its way although an older one waits, which happens when the older one returns. That job
// has to stay where it is until the younger one has arrived, because WouldOvertake finds only the jobs on the member's node.
func (d *Dispatched) isUnderwayBehind(since ticket.Time) bool {
	return d.Stage == Underway && d.Since > since
}

// mayBeFollowed reports whether a younger job of this node may go to a receiver before this job is finished. With retries it may not,
// because this job could fail alone and have its next attempt after the younger one.
func (d *Dispatched) mayBeFollowed(g *Group, to Receiver) bool {
	switch d.Stage {
	case Underway:
		return d.To == to && d.Worker.IsCurrent() && !g.HasRetries
	case Queued:
		return d.To == to && !g.HasRetries
	case Left:
		return d.To == to
	default:
		return false
	}
}

// findDispatched returns a nil job if the index lacks it.
func (x *Index[S]) findDispatched(topic uint64, id ticket.ID) (*flow[S], *Dispatched) {
	f := x.flows[topic]
	if f == nil {
		return nil, nil
	}
	return f, f.dispatched.find(id)
}

// Record adds a dispatched job, or changes its stage.
func (x *Index[S]) Record(topic uint64, d Dispatched) {
	f := x.openFlow(topic)
	f.dispatched.put(d)
	x.markChanged(f)
}

// RecordLeft sets the stage of a job to Left, and returns the job as it was. Forget has to follow. A job that has gone to another
// node also needs RecordDeparture.
func (x *Index[S]) RecordLeft(topic uint64, id ticket.ID) (Dispatched, bool) {
	f, d := x.findDispatched(topic, id)
	if d == nil {
		return Dispatched{}, false
	}
	before := *d
	d.Stage = Left
	x.markChanged(f)
	return before, true
}

// Forget removes a job, unless it has come back since RecordLeft.
func (x *Index[S]) Forget(topic uint64, id ticket.ID) {
	if f, d := x.findDispatched(topic, id); d != nil && d.Stage == Left {
		f.dispatched.remove(id)
		x.markChanged(f)
	}
}

// maxSearched is the number of jobs up to which a search is cheaper than a map.
const maxSearched = 8

// dispatchedSet has the dispatched jobs of one topic, in no order. A sink takes a thousand of them at once, so the cost of the usual
// operations does not depend on their number.
type dispatchedSet struct {
	jobs []Dispatched
	// positions has the index of each job. It is nil until there are more than maxSearched.
	positions map[ticket.ID]int

	// The remaining fields describe all jobs since the set was last empty. Unless isMixed is set, none was Inherited, all have the same
	// receiver, and worker is the registration of those that were Underway.
	isMixed bool
	worker  *dispatch.Worker
	newest  ticket.Time
}

// find returns nil if the set lacks the job.
func (s *dispatchedSet) find(id ticket.ID) *Dispatched {
	if at := s.findPosition(id); at >= 0 {
		return &s.jobs[at]
	}
	return nil
}

func (s *dispatchedSet) findPosition(id ticket.ID) int {
	if s.positions == nil {
		return slices.IndexFunc(s.jobs, func(d Dispatched) bool { return d.ID == id })
	}
	if at, ok := s.positions[id]; ok {
		return at
	}
	return -1
}

// put adds a job, or replaces the one with its ID.
func (s *dispatchedSet) put(d Dispatched) {
	s.summarize(&d)
	if former := s.find(d.ID); former != nil {
		*former = d
		return
	}
	s.jobs = append(s.jobs, d)
	if s.positions == nil && len(s.jobs) > maxSearched {
		s.positions = map[ticket.ID]int{}
	}
	for at := len(s.positions); s.positions != nil && at < len(s.jobs); at++ {
		s.positions[s.jobs[at].ID] = at
	}
}

func (s *dispatchedSet) summarize(d *Dispatched) {
	s.newest = max(s.newest, d.Since)
	hasOtherReceiver := len(s.jobs) > 0 && s.jobs[0].To != d.To
	s.isMixed = s.isMixed || hasOtherReceiver || d.Stage == Inherited
	if d.Stage == Underway {
		hasOtherWorker := s.worker != nil && s.worker != d.Worker
		s.isMixed = s.isMixed || hasOtherWorker || d.Worker == nil
		s.worker = d.Worker
	}
}

// remove requires that the set has the job.
func (s *dispatchedSet) remove(id ticket.ID) {
	at, last := s.findPosition(id), len(s.jobs)-1
	if last == 0 {
		*s = dispatchedSet{jobs: s.jobs[:0]}
		return
	}
	s.jobs[at] = s.jobs[last]
	if s.positions != nil {
		s.positions[s.jobs[at].ID] = at
		delete(s.positions, id)
	}
	s.jobs = s.jobs[:last]
}

// mayAllBeFollowed is a shortcut for calling mayBeFollowed for each job. If it is false, those calls decide.
func (s *dispatchedSet) mayAllBeFollowed(g *Group, to Receiver) bool {
	if s.isMixed || g.HasRetries || len(s.jobs) == 0 {
		return false
	}
	return s.jobs[0].To == to && (s.worker == nil || s.worker.IsCurrent())
}
