package metrics

import (
	"sync"
	"testing"
)

func TestStripedCounter(t *testing.T) {
	const goroutines, each = 64, 1000
	var c StripedCounter
	var mu sync.Mutex
	stripes := map[int]bool{}
	var wg sync.WaitGroup
	for range goroutines {
		wg.Go(func() {
			mu.Lock()
			stripes[CurrentStripe()] = true
			mu.Unlock()
			for range each {
				c.Add(2)
				c.Add(-1)
			}
		})
	}
	wg.Wait()
	if n := c.Load(); n != goroutines*each {
		t.Errorf("counted %d instead of %d", n, goroutines*each)
	}
	if len(stripes) < 2 {
		t.Errorf("%d goroutines share the stripes %v", goroutines, stripes)
	}
	if c.Reset(); c.Load() != 0 {
		t.Errorf("%d after Reset", c.Load())
	}
}

func BenchmarkStripedCounter(b *testing.B) {
	var c StripedCounter
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			c.Add(1)
		}
	})
}
