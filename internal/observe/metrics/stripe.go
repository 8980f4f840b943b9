package metrics

import (
	"sync/atomic"
	"unsafe"
)

// Stripes is the number of stripes, a power of two.
const Stripes = 1 << stripeBits

const stripeBits = 3

// CurrentStripe returns the stripe of the calling goroutine, from 0 to Stripes-1. It may change between two
// calls.
func CurrentStripe() int {
	var local byte // its address differs from those of other goroutines, and costs nothing to find out
	const spread = 0x9E3779B97F4A7C15
	return int(uint64(uintptr(unsafe.Pointer(&local))>>13) * spread >> (64 - stripeBits))
}

// StripeCell is a number that shares its cache line with nothing that precedes it.
type StripeCell struct {
	_ [56]byte
	atomic.Int64
}

// StripedCounter is a number that is often changed and seldom read. It is spread over several cache lines, because
// processors would spend more time passing a single line to each other than counting. The zero value is ready to use.
type StripedCounter struct{ cells [Stripes]StripeCell }

// Add adds n, which may be negative.
func (c *StripedCounter) Add(n int64) { c.cells[CurrentStripe()].Add(n) }

// Load returns the sum of all additions. Those made during the call may be missing.
func (c *StripedCounter) Load() (sum int64) {
	for i := range c.cells {
		sum += c.cells[i].Load()
	}
	return sum
}

// Reset sets the counter to 0.
func (c *StripedCounter) Reset() {
	for i := range c.cells {
		c.cells[i].Store(0)
	}
}
