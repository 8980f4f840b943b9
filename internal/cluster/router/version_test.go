package router

import (
	"runtime"
	"sync"
	"testing"
)

// TestBarrier: wait returns when the operations that began earlier have ended, and does not wait
// for later ones.
func TestBarrier(t *testing.T) {
	var b barrier
	phase := b.enter()
	done := make(chan error, 1)
	go func() { done <- b.wait(t.Context()) }()
	for b.phase.Load() == 0 {
		runtime.Gosched()
	}
	later := b.enter() // does not delay wait
	select {
	case err := <-done:
		t.Fatalf("passed somebody who is inside: %v", err)
	default:
	}
	b.leave(phase)
	b.leave(later)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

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
