package pebbledb

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// compactions is a database with compactions that wait.
type compactions struct {
	mu               sync.Mutex
	allowed, waiting int
	running          []pebble.CompactionGrantHandle
	looks            int
}

func (c *compactions) GetAllowedWithoutPermission() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.allowed
}

func (c *compactions) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.looks++
	return c.waiting > 0, pebble.WaitingCompaction{}
}

func (c *compactions) Schedule(h pebble.CompactionGrantHandle) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting--
	c.running = append(c.running, h)
	return true
}

func (c *compactions) expect(t *testing.T, running, waiting int) {
	t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.running) != running || c.waiting != waiting {
		t.Fatalf("%d compactions run and %d wait, want %d and %d", len(c.running), c.waiting, running, waiting)
	}
}

// TestScheduler: compactions begin as soon as they are allowed, whatever the reason, and a database in
// which none waits is left alone.
func TestScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := newScheduler(), &compactions{allowed: 1, waiting: 3}
		s.Register(2, c)
		ok, first := s.TrySchedule()
		if !ok {
			t.Fatal("the first compaction may not run")
		}
		if ok, _ = s.TrySchedule(); ok {
			t.Fatal("more than allowed")
		}
		first.Done()
		c.expect(t, 1, 2)

		c.mu.Lock()
		c.allowed = 2 // without an event
		c.mu.Unlock()
		time.Sleep(lookInterval)
		c.expect(t, 2, 1)

		c.mu.Lock()
		c.allowed = 3
		c.mu.Unlock()
		s.UpdateGetAllowedWithoutPermission()
		c.expect(t, 3, 0)

		for _, h := range c.running {
			h.Done()
		}
		time.Sleep(time.Second)
		synctest.Wait()
		looks := c.looks
		time.Sleep(time.Hour)
		synctest.Wait()
		if c.looks != looks || s.look != nil || s.running != 0 {
			t.Errorf("%d looks at a database without compactions, %d running", c.looks-looks, s.running)
		}
		s.Unregister()
		if ok, _ := s.TrySchedule(); ok {
			t.Error("a compaction of a closed database")
		}
	})
}

// TestSchedulerPausesAfterFailure: a compaction that cannot read its tables is repeated after a pause.
func TestSchedulerPausesAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := newScheduler(), &compactions{allowed: 1, waiting: 1}
		s.Register(2, c)
		defer s.Unregister()
		_, failed := s.TrySchedule()
		s.pause()
		failed.Done()
		time.Sleep(failurePause / 2)
		c.expect(t, 0, 1)
		time.Sleep(failurePause)
		c.expect(t, 1, 0)
	})
}
