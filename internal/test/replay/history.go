package replay

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"hash/crc32"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// The heap is not the same in each run, so the amount of garbage is estimated from the traffic and the time.
const (
	trafficPerCollection = 4 << 20
	trafficOfWrite       = 500
	trafficOfSecond      = 10_000
)

// history follows one bubble. It needs no lock, because its goroutines take turns.
type history struct {
	hash    hash.Hash
	lines   []byte // all lines with -trace-file, and otherwise the last one
	traffic int    // since the last collection
}

// current is nil outside a seeded bubble. Like the scheduler, it belongs to the whole process.
var current *history

// Observe adds data that has been sent, or a result, to the hash of the history.
func Observe(from, to string, data []byte) {
	h := current
	if h == nil {
		return
	}
	if *trace == "" {
		h.lines = h.lines[:0]
	}
	start := len(h.lines)
	h.lines = fmt.Appendf(h.lines, "%d %s %s %d %08x\n", time.Now().UnixNano(), from, to, len(data), crc32.ChecksumIEEE(data))
	h.hash.Write(h.lines[start:])
	h.traffic += trafficOfWrite + len(data)
}

func runSeeded(t *testing.T, seed uint64, body func(*testing.T)) {
	t.Helper()
	h := &history{hash: sha256.New()}
	current = h
	defer func() {
		current = nil
		h.report(t)
	}()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()
	runtime.GC() // a sync.Pool is empty after the second collection
	seedRuntime(seed ^ *schedule<<40)
	synctest.Test(t, func(t *testing.T) {
		go h.collectGarbage(t.Context())
		body(t)
	})
}

// collectGarbage runs the collector at the same virtual times in each run, because it clears weak pointers and pools. No other
// goroutine wakes at these odd times.
func (h *history) collectGarbage(ctx context.Context) {
	for cadence.Pause(ctx, time.Second+7*time.Nanosecond) {
		h.traffic += trafficOfSecond
		if h.traffic > trafficPerCollection {
			h.traffic = 0
			runtime.GC()
		}
	}
}

func (h *history) report(t *testing.T) {
	fmt.Printf("history %.8x\n", h.hash.Sum(nil))
	if *trace == "" {
		return
	}
	if err := os.WriteFile(*trace, h.lines, 0o644); err != nil {
		t.Errorf("writing the trace: %v", err)
	}
}
