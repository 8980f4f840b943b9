package netio

import (
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
)

// Inflow counts the bytes that have arrived since the last complete packet. They tell a slow sender from a silent one.
type Inflow struct {
	bytes atomic.Int64
	last  monotonic.Atomic
}

// inflowReporter is a connection that holds bytes back until a TLS record or a part of a WebSocket frame is complete. On a
// slow network that takes long, so the connection counts the bytes of its socket in place of the Reader.
type inflowReporter interface{ ReportInflow(to *Inflow) }

// Add counts the result of a read. f may be nil.
func (f *Inflow) Add(n int) {
	if f != nil && n > 0 {
		f.last.Store(monotonic.Now())
		f.bytes.Add(int64(n))
	}
}

// Take returns the count and the time of the last byte, and starts a new count.
func (f *Inflow) Take() (bytes int64, last monotonic.Instant) {
	return f.bytes.Swap(0), f.last.Load()
}

func (f *Inflow) reset() {
	if f.bytes.Load() != 0 { // cheaper than a store for each packet
		f.bytes.Store(0)
	}
}
