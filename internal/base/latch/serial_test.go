package latch

import (
	"slices"
	"sync"
	"testing"
)

// TestTasks: functions run in their order, one at a time, also those of before Start and those that a
// function adds.
func TestTasks(t *testing.T) {
	var tasks Serial
	var wg sync.WaitGroup
	var got []int // unguarded: the race detector would find two functions at a time
	add := func(n int) { tasks.Add(func() { got = append(got, n) }) }
	add(0)
	tasks.Add(func() { add(3) })
	add(1)
	if n := tasks.Len(); n != 3 {
		t.Errorf("%d tasks before Start, want 3", n)
	}
	add(2)
	tasks.Start(wg.Go)
	wg.Wait()
	for n := range 100 {
		add(n + 4)
	}
	wg.Wait()
	want := make([]int, 104)
	for i := range want {
		want[i] = i
	}
	if !slices.Equal(got, want) || tasks.Len() != 0 {
		t.Errorf("%d left, order %v", tasks.Len(), got)
	}
}
