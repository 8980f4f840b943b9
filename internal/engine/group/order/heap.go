package order

import (
	"container/heap"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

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
