package latch

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitIncludesTasksThatStartMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tasks Tasks
		began := time.Now()
		tasks.Go(func() {
			time.Sleep(time.Second)
			tasks.Go(func() { time.Sleep(time.Second) })
		})
		tasks.Wait()
		if waited := time.Since(began); waited != 2*time.Second {
			t.Errorf("waited for %v", waited)
		}
	})
}

// A sync.WaitGroup panics if its last goroutine ends, and another one is added before Wait has returned.
func TestTaskMayStartWhileWaitReturns(t *testing.T) {
	const rounds = 2000
	var ran atomic.Int64
	for range rounds {
		var tasks Tasks
		var added Latch
		tasks.Go(func() {})
		go func() {
			tasks.Go(func() { ran.Add(1) })
			added.Close()
		}()
		tasks.Wait()
		<-added.Done()
		tasks.Wait()
	}
	if ran.Load() != rounds {
		t.Errorf("%d of %d tasks have run", ran.Load(), rounds)
	}
}
