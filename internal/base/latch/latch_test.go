package latch

import (
	"sync"
	"testing"
)

// TestLatch: everybody who awaits a latch learns of its end, before and after it.
func TestLatch(t *testing.T) {
	for range 1000 {
		var l Latch
		early := l.Done()
		select {
		case <-early:
			t.Fatal("closed from the beginning")
		default:
		}
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() { <-l.Done() })
		}
		l.Close()
		wg.Wait()
		<-early
		<-l.Done()
	}
	for range 1000 { // the first Done beside Close
		var l Latch
		var wg sync.WaitGroup
		wg.Go(func() { <-l.Done() })
		wg.Go(l.Close)
		wg.Wait()
	}
}

func TestLatchClosedTwice(t *testing.T) {
	var l Latch
	done := l.Done()
	for _, want := range []bool{false, true, true} {
		if l.IsClosed() != want {
			t.Errorf("closed: %v", !want)
		}
		l.Close()
	}
	<-done
}
