package ratelimit

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestInterruptedWaitsLeaveNoDebt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 5
		var b Bucket
		var passed atomic.Int32
		var devices sync.WaitGroup
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second+time.Millisecond)
		defer cancel()
		for i := range 30 {
			devices.Go(func() {
				for ctx.Err() == nil {
					attempt, cancel := context.WithTimeout(ctx, time.Duration(i+1)*70*time.Millisecond)
					if b.TryTake(limit) || b.Wait(attempt, limit) {
						passed.Add(1)
					}
					cancel()
				}
			})
		}
		devices.Wait()
		if got := passed.Load(); got != 21*limit {
			t.Errorf("%d messages have passed, want the burst and those of 20 seconds", got)
		}
		if wait := b.Add(limit, 1); wait > time.Second/limit {
			t.Errorf("the next message waits for %v", wait)
		}
	})
}

func TestTableKeepsOnlyTheBucketsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table[int]
		table.Open(-1).Add(1, 2000)
		for key := range 1000 {
			table.Open(key).TryTake(1)
			time.Sleep(time.Second)
		}
		if len(table.buckets) > minSweep {
			t.Errorf("the table has %d buckets", len(table.buckets))
		}
		if table.Open(-1).TryTake(1) {
			t.Error("an empty bucket was forgotten")
		}
	})
}
