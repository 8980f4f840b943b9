package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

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
