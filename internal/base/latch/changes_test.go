package latch

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestAwaitEndsWithItsConditionOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes Changes
		var value atomic.Int64
		ctx, cancel := context.WithCancel(t.Context())
		results := make(chan bool, 2)
		for _, wanted := range []int64{2, 3} {
			go func() { results <- changes.Await(ctx, func() bool { return value.Load() == wanted }) }()
		}
		for n := range int64(3) {
			value.Store(n)
			changes.Wake()
			synctest.Wait()
			if got, want := len(results), int(n/2); got != want {
				t.Fatalf("%d waits have ended at the value %d, want %d", got, n, want)
			}
		}
		cancel()
		if first, second := <-results, <-results; !first || second {
			t.Errorf("the waits returned %v and %v, want true and false", first, second)
		}
	})
}
