package router

import (
	"sync"
	"testing"
)

// TestVersion: fn reads the tables of the index that readTables returns, even under concurrent
// changes.
func TestVersion(t *testing.T) {
	var v version
	var mu sync.Mutex // real tables have locks of their own
	var a, b uint64
	get := func(p *uint64) uint64 { mu.Lock(); defer mu.Unlock(); return *p }
	set := func(p *uint64, n uint64) { mu.Lock(); defer mu.Unlock(); *p = n }
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := uint64(1); ; n++ {
			select {
			case <-stop:
				return
			default:
				v.changeTables(n, func() { set(&a, n); set(&b, n) })
			}
		}
	})
	for range 10_000 {
		var x, y uint64
		if index := v.readTables(func() { x, y = get(&a), get(&b) }); x != index || y != index {
			t.Fatalf("read %d and %d at index %d", x, y, index)
		}
	}
	close(stop)
	wg.Wait()
}
