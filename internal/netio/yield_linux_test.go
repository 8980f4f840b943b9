package netio

import (
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// TestYield: goroutines that always have something to do, and yield, do not keep
// the readers of sockets waiting.
func TestYield(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	trip := func(yield func()) int64 {
		a, b := pair(t)
		var stop atomic.Bool
		var turns atomic.Int64
		ended := make(chan struct{})
		for range 3 {
			go func() {
				for !stop.Load() {
					for begin := time.Now(); time.Since(begin) < 20*time.Microsecond; {
					}
					turns.Add(1)
					yield()
				}
				ended <- struct{}{}
			}()
		}
		go func() { // answers until a is closed
			buf := make([]byte, 1)
			for {
				if _, err := b.Read(buf); err != nil {
					break
				}
				if _, err := b.Write(buf); err != nil {
					break
				}
			}
			ended <- struct{}{}
		}()
		var took []int64
		for range 20 {
			before := turns.Load()
			if _, err := a.Write([]byte{1}); err != nil {
				t.Fatal(err)
			}
			if _, err := a.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			took = append(took, turns.Load()-before)
		}
		stop.Store(true)
		a.Close()
		for range 4 {
			<-ended
		}
		slices.Sort(took)
		return took[len(took)/2]
	}
	gosched, yield := trip(runtime.Gosched), trip(Yield)
	t.Logf("a round trip takes %d turns of busy goroutines with Gosched, %d with Yield", gosched, yield)
	if yield > gosched/3 {
		t.Errorf("with Yield a round trip takes %d turns, with Gosched %d", yield, gosched)
	}
}

// TestYieldRunsEarlierReadersFirst: a socket on which something has arrived before is read before
// Yield returns.
func TestYieldRunsEarlierReadersFirst(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	a, b := pair(t)
	var got atomic.Int32
	go func() { // ends with the socket
		buf := make([]byte, 1)
		for {
			if _, err := b.Read(buf); err != nil {
				return
			}
			got.Add(1)
		}
	}()
	const rounds = 100
	late := 0
	for i := range int32(rounds) {
		Yield() // the reader waits now
		if _, err := a.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		Yield()
		if got.Load() != i+1 {
			late++
		}
		for got.Load() != i+1 { // otherwise one thread that waits for a processor makes all further rounds late
			Yield()
		}
	}
	if late > rounds/10 { // another thread may look at the sockets in between
		t.Errorf("%d of %d times Yield returned before the reader had run", late, rounds)
	}
}

func BenchmarkYield(b *testing.B) {
	for b.Loop() {
		Yield()
	}
}
