// Package stripe spreads a counter that many goroutines update over several cache lines. With a single line,
// processors would spend more time passing it to each other than counting.
package stripe

import (
	"sync/atomic"
	"unsafe"
)

// Count is the number of stripes, a power of two.
const Count = 1 << bits

const bits = 3

// Of returns the stripe of the calling goroutine, from 0 to Count-1. It may change between two
// calls.
func Of() int {
	var local byte // its address differs from those of other goroutines, and costs nothing to find out
	const spread = 0x9E3779B97F4A7C15
	return int(uint64(uintptr(unsafe.Pointer(&local))>>13) * spread >> (64 - bits))
}

// Cell is a number that shares its cache line with nothing that precedes it.
type Cell struct {
	_ [56]byte
	atomic.Int64
}

// Counter is a number that is often changed and seldom read. The zero value is ready to use.
type Counter struct{ cells [Count]Cell }

// Add adds n, which may be negative.
func (c *Counter) Add(n int64) { c.cells[Of()].Add(n) }

// Load returns the sum of all additions. Those made during the call may be missing.
func (c *Counter) Load() (sum int64) {
	for i := range c.cells {
		sum += c.cells[i].Load()
	}
	return sum
}

// Reset sets the counter to 0.
func (c *Counter) Reset() {
	for i := range c.cells {
		c.cells[i].Store(0)
	}
}
