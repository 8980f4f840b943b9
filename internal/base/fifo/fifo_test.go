package fifo

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestQueue compares random operations with those on a slice.
func TestQueue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q Queue[int]
		var want []int
		next := 0
		push := func(t *rapid.T) {
			for range rapid.SampledFrom([]int{1, 3, 2 * burstCapacity}).Draw(t, "n") {
				q.Push(next)
				want = append(want, next)
				next++
			}
		}
		check := func(t *rapid.T, got, want int) {
			if got != want {
				t.Fatalf("got %d, want %d", got, want)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"push": push,
			"popFront": func(t *rapid.T) {
				for range min(len(want), rapid.SampledFrom([]int{1, burstCapacity}).Draw(t, "n")) {
					check(t, q.Front(), want[0])
					check(t, *q.At(len(want) - 1), want[len(want)-1])
					check(t, q.PopFront(), want[0])
					want = want[1:]
				}
			},
			"popBack": func(t *rapid.T) {
				if last := len(want) - 1; last >= 0 {
					check(t, q.Back(), want[last])
					check(t, q.PopBack(), want[last])
					want = want[:last]
				}
			},
			"filter": func(t *rapid.T) {
				q.Filter(func(v int) bool { return v%3 > 0 })
				want = slices.DeleteFunc(want, func(v int) bool { return v%3 == 0 })
			},
			"trim": func(*rapid.T) { q.Trim() },
			"clear": func(*rapid.T) {
				q.Clear()
				want = nil
			},
			"": func(t *rapid.T) {
				if !slices.Equal(q.All(), want) || q.Len() != len(want) {
					t.Fatalf("%d values %v, want %v", q.Len(), q.All(), want)
				}
			},
		})
	})
}
