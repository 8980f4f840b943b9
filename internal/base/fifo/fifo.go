// Package fifo provides an in-memory queue that releases its memory after a peak.
package fifo

// Queue is a queue that can be taken from at both ends. It costs a pointer until the first Push, as most
// sessions never have anything in most of their queues. Methods that return a value need one to be there.
type Queue[T any] struct{ *values[T] }

type values[T any] struct {
	s    []T
	head int
}

// An empty queue keeps room for a burst, so that the next one needs no memory. Trim leaves room for a
// trickle.
const (
	burstCapacity   = 4096
	trickleCapacity = 8
)

// Len returns the number of values.
func (q *Queue[T]) Len() int {
	if q.values == nil {
		return 0
	}
	return len(q.s) - q.head
}

// Push appends v.
func (q *Queue[T]) Push(v T) {
	if q.values == nil {
		q.values = &values[T]{}
	}
	if q.head > 32 && q.head*2 > len(q.s) {
		n := copy(q.s, q.s[q.head:])
		clear(q.s[n:])
		q.s, q.head = q.s[:n], 0
	}
	q.s = append(q.s, v)
}

// At returns the i-th value from the front. The pointer is valid until the next change of the queue.
func (q *Queue[T]) At(i int) *T { return &q.s[q.head+i] }

// Front returns the oldest value.
func (q *Queue[T]) Front() T { return q.s[q.head] }

// Back returns the newest value.
func (q *Queue[T]) Back() T { return q.s[len(q.s)-1] }

// PopFront removes the oldest value and returns it.
func (q *Queue[T]) PopFront() T {
	var zero T
	v := q.s[q.head]
	q.s[q.head] = zero
	q.head++
	q.shrink(burstCapacity)
	return v
}

// PopBack removes the newest value and returns it.
func (q *Queue[T]) PopBack() T {
	var zero T
	v := q.s[len(q.s)-1]
	q.s[len(q.s)-1] = zero
	q.s = q.s[:len(q.s)-1]
	q.shrink(burstCapacity)
	return v
}

// Trim releases nearly all memory of an empty queue.
func (q *Queue[T]) Trim() { q.shrink(trickleCapacity) }

// shrink leaves an empty queue room for keep values at most.
func (q *Queue[T]) shrink(keep int) {
	switch {
	case q.Len() > 0 || q.values == nil:
	case cap(q.s) > keep:
		q.values = nil
	default:
		q.s, q.head = q.s[:0], 0
	}
}

// Clear removes all values.
func (q *Queue[T]) Clear() { q.values = nil }

// All returns the values in order. The slice is valid until the next change of the queue.
func (q *Queue[T]) All() []T {
	if q.values == nil {
		return nil
	}
	return q.s[q.head:]
}

// Filter removes the values for which keep returns false.
func (q *Queue[T]) Filter(keep func(T) bool) {
	if q.values == nil {
		return
	}
	kept := q.s[:0]
	for _, v := range q.All() {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	clear(q.s[len(kept):])
	q.s, q.head = kept, 0
	q.shrink(burstCapacity)
}
