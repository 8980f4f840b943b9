package budget

import "testing"

// lateHeap learns its size only from a collection, like the heap of the runtime.
type lateHeap struct {
	fakeNode
	actual int64
}

func (h *lateHeap) Collect() { h.fixed = h.actual }

func TestReservations(t *testing.T) {
	b, heap := New(1000), &lateHeap{fakeNode: fakeNode{fixed: 100}, actual: 100}
	b.reserved.setHeap(heap)
	expect := func(r *Reservation, n int64, want bool, rule string) {
		t.Helper()
		if r.Grow(n) != want {
			t.Errorf("%s: Grow(%d) = %t", rule, n, !want)
		}
	}
	first, second := b.ReserveTemporary(), b.ReserveTemporary()
	expect(first, 400, true, "free memory can be reserved")
	expect(second, 400, false, "reservations add up")
	first.Release()
	expect(second, 650, true, "temporary memory returns")
	second.Release()

	lasting := b.ReserveLasting()
	expect(lasting, 650, false, "lasting memory has a lower ceiling")
	expect(lasting, 500, true, "a refusal reserves nothing")
	heap.actual += 500
	lasting.Release()
	expect(lasting, 100, false, "memory that was left behind counts before the next collection")
}
