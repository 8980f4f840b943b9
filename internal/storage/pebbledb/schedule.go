package pebbledb

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler starts Pebble's compactions, as many at a time as the database allows. Pebble's own
// scheduler checks ten times a second for as long as the database is open, which is a fifth of the
// CPU of an idle broker. This one checks only while a compaction waits.
type scheduler struct {
	db pebble.DBForCompaction // since Register

	mu          sync.Mutex // guards the fields below; not locked during calls of db that start compactions
	running     int
	waits       bool // a compaction was refused, and perhaps still waits
	granting    bool
	granted     sync.Cond   // signals that granting has become false
	look        *time.Timer // nil unless a compaction waits
	closed      bool
	pausedUntil time.Time // after a failure
}

// lookInterval is the interval at which a scheduler checks whether a waiting compaction may begin.
// Flushes and compactions notify it when they end, so this is for other changes.
const lookInterval = 100 * time.Millisecond

var (
	_ pebble.CompactionScheduler   = (*scheduler)(nil)
	_ pebble.CompactionGrantHandle = (*scheduler)(nil)
)

func newScheduler() *scheduler {
	s := &scheduler{}
	s.granted.L = &s.mu
	return s
}

// Register implements pebble.CompactionScheduler.
func (s *scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister returns when no compaction is being started any more.
func (s *scheduler) Unregister() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.look != nil {
		s.look.Stop()
	}
	for s.granting {
		s.granted.Wait()
	}
}

// TrySchedule asks for one compaction.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false, nil
	}
	if s.mayStart() {
		s.running++
		return true, s
	}
	s.waits = true
	s.lookLater()
	return false, nil
}

// mayStart reports whether another compaction may begin. The caller has locked s.mu.
func (s *scheduler) mayStart() bool {
	return s.running < s.db.GetAllowedWithoutPermission() && !time.Now().Before(s.pausedUntil)
}

// hasWork reports whether a compaction runs or waits for its turn.
func (s *scheduler) hasWork() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running > 0 || s.waits
}

// failurePause is the time without compactions after one has failed. Pebble would repeat it at once, and keep a core busy
// for as long as a table cannot be read.
const failurePause = time.Second

// pause starts no compaction for failurePause.
func (s *scheduler) pause() { s.pauseFor(failurePause) }

func (s *scheduler) pauseFor(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pausedUntil = time.Now().Add(d)
}

// lookLater starts the timer, unless it runs. The caller has locked s.mu.
func (s *scheduler) lookLater() {
	if s.look == nil && !s.closed {
		s.look = time.AfterFunc(lookInterval, func() {
			s.mu.Lock()
			s.look = nil
			s.mu.Unlock()
			s.startWaiting()
		})
	}
}

// UpdateGetAllowedWithoutPermission is called after flushes, with locks of the database.
func (s *scheduler) UpdateGetAllowedWithoutPermission() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waits && !s.closed && s.mayStart() {
		go s.startWaiting()
	}
}

// startWaiting starts the compactions that wait, as far as they are allowed.
func (s *scheduler) startWaiting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.granting {
		s.granted.Wait()
	}
	if s.closed {
		return
	}
	s.granting, s.waits = true, false
	more, accepted := true, true
	for more && accepted && !s.closed && s.mayStart() {
		s.running++
		s.mu.Unlock()
		if more, _ = s.db.GetWaitingCompaction(); more {
			accepted = s.db.Schedule(s)
		}
		s.mu.Lock()
		if !more || !accepted {
			s.running--
		}
	}
	s.granting = false
	s.granted.Broadcast()
	if s.waits = s.waits || more; s.waits { // more: the limit is reached, or the database refuses for now
		s.lookLater()
	}
}

// Done is called at the end of each compaction.
func (s *scheduler) Done() {
	s.mu.Lock()
	s.running--
	s.mu.Unlock()
	s.startWaiting()
}

// Started implements pebble.CompactionGrantHandle, as do the next two.
func (s *scheduler) Started() {}

// MeasureCPU does nothing: the number of compactions is the only limit.
func (s *scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats does nothing.
func (s *scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
