package meta

import (
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// clock is a hybrid logical clock. It follows the wall clock, never goes back, and is always later
// than every observed stamp.
type clock struct {
	steady *steady.Clock
	mu     sync.Mutex
	last   uint64
}

// nextStamp returns the next stamp, and the time of the steady clock in Unix milliseconds.
func (c *clock) nextStamp() (stamp uint64, now int64) {
	wall := c.steady.Wall().UnixMilli()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = max(c.last+1, state.StampAt(wall-1)+1)
	return c.last, c.steady.Millis()
}

// observe moves the clock past a stamp.
func (c *clock) observe(stamp uint64) {
	c.mu.Lock()
	c.last = max(c.last, stamp)
	c.mu.Unlock()
}

// monotonic returns the nanoseconds since the start of the store, never 0.
func (s *Store) monotonic() int64 { return int64(time.Since(s.started)) + 1 }
