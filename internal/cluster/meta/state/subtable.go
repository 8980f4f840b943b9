package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// maxRun bounds the subscriptions of a run, because each change copies one run.
const maxRun = 32

// subEntry is a subscription of a registered session.
type subEntry struct {
	session string // SessionID.Key
	stampedSub
}

// stampedSub is a subscription with the stamp of its last change.
type stampedSub struct {
	sub   message.Subscription
	stamp Stamp
}

func (h stampedSub) compare(filter string) int { return strings.Compare(h.sub.Filter, filter) }

// subTable has the subscriptions of all durable sessions, ordered by session and filter. There can
// be millions, so they are stored in runs without spare capacity, which name their session once.
type subTable struct {
	runs  sorted.Set[subRun]
	count int
	// memory is the sum of EstimateSubscription.
	memory int64
}

// subRun has the subscriptions of one session from a filter up to the next run. The list is replaced
// and never changed.
type subRun struct {
	session, from string
	list          []stampedSub
}

func (r subRun) before(o subRun) bool {
	if r.session != o.session {
		return r.session < o.session
	}
	return r.from < o.from
}

func newSubTable() subTable {
	return subTable{runs: sorted.NewSet(subRun.before)}
}

func (s *subTable) copy() subTable {
	return subTable{runs: s.runs.Copy(), count: s.count, memory: s.memory}
}

// find returns the run of a filter, and the position of the filter in it.
func (s *subTable) find(session, filter string) (r subRun, i int, found bool) {
	r = s.runs.Floor(subRun{session: session, from: filter})
	if r.session != session {
		return subRun{session: session}, 0, false
	}
	i, found = slices.BinarySearchFunc(r.list, filter, stampedSub.compare)
	return r, i, found
}

func (s *subTable) get(session, filter string) (subEntry, bool) {
	r, i, found := s.find(session, filter)
	if !found {
		return subEntry{}, false
	}
	return subEntry{session, r.list[i]}, true
}

// set adds or replaces a subscription, and returns the old one.
func (s *subTable) set(session string, h stampedSub) (old stampedSub, existed bool) {
	r, i, existed := s.find(session, h.sub.Filter)
	if existed {
		old, r.list = r.list[i], slices.Clone(r.list)
		r.list[i] = h
		s.runs.Set(r)
		return old, true
	}
	s.count++
	s.memory += EstimateSubscription(h.sub.Filter)
	list := make([]stampedSub, 0, len(r.list)+1)
	r.list = append(append(append(list, r.list[:i]...), h), r.list[i:]...)
	if half := len(r.list) / 2; len(r.list) > maxRun {
		s.runs.Set(subRun{session: r.session, from: r.list[half].sub.Filter, list: slices.Clone(r.list[half:])})
		r.list = slices.Clone(r.list[:half])
	}
	s.runs.Set(r)
	return old, false
}

func (s *subTable) remove(session, filter string) {
	r, i, found := s.find(session, filter)
	if !found {
		return
	}
	s.count--
	s.memory -= EstimateSubscription(filter)
	if len(r.list) == 1 {
		s.runs.Delete(r)
		return
	}
	r.list = slices.Delete(slices.Clone(r.list), i, i+1)
	s.runs.Set(r)
}

// appendSession adds all subscriptions of a session that follows all others in order.
func (s *subTable) appendSession(session string, all []stampedSub) {
	s.count += len(all)
	for _, h := range all {
		s.memory += EstimateSubscription(h.sub.Filter)
	}
	for r := (subRun{session: session}); len(all) > 0; {
		n := min(len(all), maxRun)
		r.list, all = slices.Clone(all[:n]), all[n:]
		s.runs.Load(r)
		if len(all) > 0 {
			r.from = all[0].sub.Filter
		}
	}
}

// runsOf iterates over the runs of a session, in order.
func (s *subTable) runsOf(session string) iter.Seq[[]stampedSub] {
	return func(yield func([]stampedSub) bool) {
		s.runs.Ascend(subRun{session: session}, func(r subRun) bool { return r.session == session && yield(r.list) })
	}
}

// scan calls fn for every subscription until it returns false.
func (s *subTable) scan(fn func(subEntry) bool) {
	for r := range s.runs.Scan {
		for _, h := range r.list {
			if !fn(subEntry{r.session, h}) {
				return
			}
		}
	}
}
