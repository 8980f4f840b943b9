package meta

import (
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// clock issues the stamps of this node's commands. It is a hybrid logical clock: it advances with the steady clock, never goes back,
// and is always later than every stamp that it has observed.
type clock struct {
	steady *steady.Clock
	mu     sync.Mutex
	last   uint64
	// lead is the number of milliseconds by which the stamps are ahead of the steady clock, because some clock has once been wrong. For
	// example, a node has observed a stamp that is an hour ahead. Without lead, its stamps would rise by only 1 for each command during
	// that hour, and in a netsplit the busier side would win every conflict.
	lead int64
}

// nextStamp returns the next stamp, and the time of the steady clock in Unix milliseconds.
func (c *clock) nextStamp() (stamp uint64, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now = c.updateLead()
	c.last = max(c.last+1, state.StampAt(now+c.lead-1)+1)
	return c.last, now
}

// observe moves the clock past a stamp.
func (c *clock) observe(stamp uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = max(c.last, stamp)
	c.updateLead()
}

// updateLead lets the clock continue from the last stamp, and returns the time of the steady clock. The caller has locked mu.
func (c *clock) updateLead() (now int64) {
	now = c.steady.Millis()
	c.lead = max(c.lead, state.MillisOf(c.last)-now)
	return now
}

// StampAt returns the highest stamp that this node can have issued at a recent time of time.Now.
func (s *Store) StampAt(t time.Time) uint64 {
	age := time.Since(t).Milliseconds()
	stamp, _ := s.clock.nextStamp()
	return state.StampAt(state.MillisOf(stamp) - age)
}

// StampLead returns the milliseconds by which the time of a new stamp is ahead of the steady clock.
func (s *Store) StampLead() int64 {
	s.clock.mu.Lock()
	defer s.clock.mu.Unlock()
	return s.clock.lead
}

// monotonic returns the nanoseconds since the start of the store, never 0.
func (s *Store) monotonic() int64 { return int64(time.Since(s.started)) + 1 }
