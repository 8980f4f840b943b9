package peer

import (
	"sync/atomic"
	"time"
)

// callRoundTrips is the number of round trips in a new connection and one call on it, with room for a lost packet.
const callRoundTrips = 10

// roundTrip is the longest round trip in the recent handshakes with authenticated nodes.
type roundTrip struct{ nanoseconds atomic.Int64 }

// record follows a slower line at once, and a faster one within some dozens of handshakes.
func (r *roundTrip) record(d time.Duration) {
	known := r.nanoseconds.Load()
	r.nanoseconds.Store(max(int64(d), known-known/8))
}

// StretchLimit returns the time limit for connecting to a node and asking it one question. limit is that on a fast line.
func (p *Port) StretchLimit(limit time.Duration) time.Duration {
	return limit + callRoundTrips*time.Duration(p.roundTrip.nanoseconds.Load())
}
