package budget

import "testing"

func TestLimitStart(t *testing.T) {
	var heap ProcessHeap
	defer heap.SetLimit(heap.SetLimit(2000 << 20))
	for bytes, want := range map[int64]int64{1000 << 20: 900 << 20, Unlimited: 2000 << 20} {
		end := New(bytes).LimitStart(heap)
		during := heap.SetLimit(-1)
		end()
		if after := heap.SetLimit(-1); during != want || after != 2000<<20 {
			t.Errorf("budget %d: the limit is %d during the start, and %d afterwards", bytes, during, after)
		}
	}
}
