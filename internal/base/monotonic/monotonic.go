// Package monotonic stores readings of the monotonic clock as integers.
//
// A time.Time has such a reading, but loses it when it is converted to a number, as it has to be for an atomic
// variable or a small struct. A timeout that is computed from that number then follows the wall clock, and ends early
// or late when the clock is set.
package monotonic

import (
	"sync/atomic"
	"time"
)

// origin is the time of Instant 0. It is before the start of the process, so that no reading is 0.
var origin = time.Now().Add(-time.Hour)

// Instant is a reading of the monotonic clock in nanoseconds. It means nothing to another process. The zero value
// stands for no time; other values may be negative.
type Instant int64

// Now returns the present instant.
func Now() Instant { return Instant(time.Since(origin)) }

// Of returns the instant of t, and 0 for the zero time.
func Of(t time.Time) Instant {
	if t.IsZero() {
		return 0
	}
	return Instant(t.Sub(origin))
}

// Time returns a time for deadlines and durations, and the zero time for 0. Its date is wrong if the wall clock was set.
func (i Instant) Time() time.Time {
	if i == 0 {
		return time.Time{}
	}
	return origin.Add(time.Duration(i))
}

// Sub returns the duration from o to i.
func (i Instant) Sub(o Instant) time.Duration { return time.Duration(i - o) }

// Atomic is an Instant that several goroutines use.
type Atomic struct{ v atomic.Int64 }

// Load returns the instant.
func (a *Atomic) Load() Instant { return Instant(a.v.Load()) }

// Store sets the instant.
func (a *Atomic) Store(i Instant) { a.v.Store(int64(i)) }

// CompareAndSwap sets the instant if it is old, and reports whether it was.
func (a *Atomic) CompareAndSwap(old, i Instant) bool { return a.v.CompareAndSwap(int64(old), int64(i)) }
