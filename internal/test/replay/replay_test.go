package replay

import (
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

func TestMain(m *testing.M) { os.Exit(Main(m)) }

// TestDisorder observes each source of chance that the overlay controls.
func TestDisorder(t *testing.T) {
	Test(t, 1, func(t *testing.T) {
		var mu sync.Mutex
		var wg sync.WaitGroup
		var shared sync.Map
		pool := sync.Pool{New: func() any { return new(rand.Int()) }}
		byAddress, byName, ready := map[*int]int{}, map[string]int{}, make(chan int)
		close(ready)
		alsoReady := ready
		observe := func(value any) { Observe("", "", fmt.Appendf(nil, "%500v", value)) }
		for i := range 100 {
			wg.Go(func() {
				observe(raceTimers(rand.N[time.Duration](10) * time.Second))
				mu.Lock()
				defer mu.Unlock()
				pooled := pool.Get().(*int)
				defer pool.Put(pooled)
				byAddress[&i], byName[cryptorand.Text()] = i, i
				shared.Store(&i, i)
				select {
				case <-ready:
					observe(*pooled)
				case <-alsoReady:
				}
				for _, value := range byAddress {
					observe(value)
				}
				for name := range byName {
					observe(name)
				}
				for _, value := range shared.Range {
					observe(value)
				}
			})
		}
		wg.Wait()
		if len(byAddress) != 100 || len(byName) != 100 {
			t.Errorf("the maps have %d and %d of 100 keys", len(byAddress), len(byName))
		}
	})
}

// raceTimers waits for two timers that are due together, and returns the number of the one that has won. The order of their
// addresses depends on a flag that must not change the history.
func raceTimers(d time.Duration) int {
	first, second := time.After(d), time.After(d)
	if *trace != "" {
		first, second = second, first
	}
	select {
	case <-first:
		return 1
	case <-second:
		return 2
	}
}

func TestOnlyTheScheduleChangesAHistory(t *testing.T) {
	RequireOverlay(t)
	run := func(flags ...string) string {
		outcome := Process{Test: "TestDisorder", Flags: flags}.Run()
		if outcome.Err != nil {
			t.Fatal(outcome.Err, outcome.Output)
		}
		return outcome.History
	}
	first := run()
	for range 10 {
		if again := run("-trace-file", filepath.Join(t.TempDir(), "trace")); again != first {
			t.Fatalf("the histories %s and %s differ", first, again)
		}
	}
	if run("-schedule=1") == first {
		t.Error("another schedule has the same history")
	}
}

func TestMissingTestDoesNotPass(t *testing.T) {
	if outcome := (Process{Test: "TestDisorder/missing"}).Run(); outcome.Err == nil {
		t.Errorf("it has passed:\n%s", outcome.Output)
	}
}
