package budget

import (
	"sync"
	"time"
)

// Reservation is memory that was promised to one piece of work before the work allocates it. It suits input whose cost
// can be estimated and that can be refused. One goroutine uses a Reservation at a time.
type Reservation struct {
	budget  *Budget
	ceiling int64 // of the node's memory, including all reservations
	bytes   int64
}

// ReserveTemporary returns an empty Reservation for memory that is free again when the work ends. It can grow until
// the queues would have to shed memory.
func (b *Budget) ReserveTemporary() *Reservation {
	return &Reservation{budget: b, ceiling: b.shareOf(sheddingPercent)}
}

// ReserveLasting returns an empty Reservation for memory that outlasts the work. Its ceiling is lower, so that room
// for messages remains.
func (b *Budget) ReserveLasting() *Reservation {
	return &Reservation{budget: b, ceiling: b.shareOf(targetPercent)}
}

// reservations has the sum of all reservations of a Budget.
type reservations struct {
	mu    sync.Mutex // guards the fields below
	heap  Heap       // nil while nothing measures the memory
	total int64
	// unmeasured was released since the last forced collection. The heap's measurement may not include it yet.
	unmeasured int64
	collectAt  time.Time // before it, only a large amount of unmeasured memory justifies a collection
}

func (s *reservations) setHeap(heap Heap) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heap = heap
}

// estimateUse returns the memory that the node needs if all reservations are used. The caller has locked s.mu.
func (s *reservations) estimateUse() int64 {
	if s.heap == nil {
		return s.total
	}
	return s.heap.Used() + s.unmeasured + s.total
}

// Grow adds n bytes to the reservation if they fit, and reports whether they do. It may wait for a garbage collection,
// so that it refuses nothing because of an outdated measurement.
func (r *Reservation) Grow(n int64) bool {
	s := &r.budget.reserved
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.estimateUse()+n > r.ceiling {
		s.renewMeasurement(r.budget.BufferBytes())
		if s.estimateUse()+n > r.ceiling {
			return false
		}
	}
	s.total += n
	r.bytes += n
	return true
}

// renewMeasurement runs a collection, unless the last one was recent and less than minBytes were released since.
// The caller has locked s.mu.
func (s *reservations) renewMeasurement(minBytes int64) {
	isRecent := s.unmeasured < minBytes && time.Now().Before(s.collectAt)
	if s.heap == nil || isRecent {
		return
	}
	s.collectAt = collectGarbage(s.heap)
	s.unmeasured = 0
}

// Release ends the reservation. The memory that the work has left behind counts until it has been measured.
func (r *Reservation) Release() {
	if r.bytes == 0 {
		return
	}
	s := &r.budget.reserved
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total -= r.bytes
	if s.heap != nil {
		s.unmeasured += r.bytes
	}
	r.bytes = 0
}
