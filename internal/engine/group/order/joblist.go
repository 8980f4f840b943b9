package order

import (
	"container/heap"
	"slices"
	"sort"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// jobList is a sorted list from which any job can be removed in amortized constant time. A removed job leaves a hole, which has no
// segment but keeps the fields that a binary search compares. The first element is never a hole.
type jobList[S Segment] struct {
	refs []Ref[S]
	// holes is the number of holes in refs.
	//
	// Invariant: fewer than half of the elements are holes, so refs is empty exactly if the list has no job.
	holes int
}

func (r Ref[S]) isHole() bool {
	var none S
	return r.Segment == none
}

func (l *jobList[S]) removeAt(i int) {
	var none S
	l.refs[i].Segment = none
	l.holes++
	for len(l.refs) > 0 && l.refs[0].isHole() {
		l.refs = l.refs[1:]
		l.holes--
	}
	if 2*l.holes >= len(l.refs) { // the copy frees the memory of the holes
		*l = jobList[S]{refs: append([]Ref[S](nil), slices.DeleteFunc(l.refs, Ref[S].isHole)...)}
	}
}

// attemptedJobs has the returned and the retrying jobs of a topic, by age.
type attemptedJobs[S Segment] struct{ jobList[S] }

// countUntil returns the number of elements that were accepted at a time or before it.
func (l *attemptedJobs[S]) countUntil(since ticket.Time) int {
	return sort.Search(len(l.refs), func(i int) bool { return l.refs[i].Since > since })
}

func (l *attemptedJobs[S]) add(ref Ref[S]) {
	l.refs = slices.Insert(l.refs, l.countUntil(ref.Since), ref)
}

// remove reports whether the list had the job.
func (l *attemptedJobs[S]) remove(ref Ref[S]) bool {
	first := sort.Search(len(l.refs), func(i int) bool { return l.refs[i].Since >= ref.Since })
	for i := first; i < len(l.refs) && l.refs[i].Since == ref.Since; i++ {
		if l.refs[i] == ref {
			l.removeAt(i)
			return true
		}
	}
	return false
}

// freshJobs has the fresh jobs of a topic. Each of its lists has jobs of one segment, sorted by their sequence numbers. No list is empty.
type freshJobs[S Segment] []jobList[S]

func (f *freshJobs[S]) add(ref Ref[S]) {
	for i := range *f {
		if l := &(*f)[i]; l.refs[0].Segment == ref.Segment && l.refs[len(l.refs)-1].Seq < ref.Seq {
			l.refs = append(l.refs, ref)
			return
		}
	}
	*f = append(*f, jobList[S]{refs: []Ref[S]{ref}})
}

// remove reports whether one of the lists had the job.
func (f *freshJobs[S]) remove(ref Ref[S]) bool {
	for i := range *f {
		l := &(*f)[i]
		at := sort.Search(len(l.refs), func(at int) bool { return l.refs[at].Seq >= ref.Seq })
		if at == len(l.refs) || l.refs[at] != ref {
			continue
		}
		l.removeAt(at)
		if len(l.refs) == 0 {
			*f = slices.Delete(*f, i, i+1)
		}
		return true
	}
	return false
}

// flowHeap has topics by a time, the earliest first.
type flowHeap[S Segment] []timedFlow[S]

type timedFlow[S Segment] struct {
	at   ticket.Time
	flow *flow[S]
}

// These implement heap.Interface. push and pop pass the elements themselves, which saves an allocation for each job.
func (h *flowHeap[S]) Len() int           { return len(*h) }
func (h *flowHeap[S]) Less(i, j int) bool { return (*h)[i].at < (*h)[j].at }
func (h *flowHeap[S]) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (*flowHeap[S]) Push(any)             {}
func (*flowHeap[S]) Pop() any             { return nil }

func (h *flowHeap[S]) push(f *flow[S], at ticket.Time) {
	*h = append(*h, timedFlow[S]{at, f})
	heap.Push(h, nil)
}

// pushOnce is push, unless the flow has an entry that is not later. earliest is the flow's record of that entry.
func (h *flowHeap[S]) pushOnce(f *flow[S], at ticket.Time, earliest *ticket.Time) {
	if *earliest == 0 || at < *earliest {
		*earliest = at
		h.push(f, at)
	}
}

func (h *flowHeap[S]) hasUntil(at ticket.Time) bool { return len(*h) > 0 && (*h)[0].at <= at }

// keptCapacity limits the memory of an empty heap.
const keptCapacity = 64

func (h *flowHeap[S]) pop() *flow[S] {
	f, last := (*h)[0].flow, len(*h)-1
	heap.Pop(h)
	clear((*h)[last:])
	*h = (*h)[:last]
	if last == 0 && cap(*h) > keptCapacity {
		*h = nil
	}
	return f
}
