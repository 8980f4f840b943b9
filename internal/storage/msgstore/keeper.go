package msgstore

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
)

// ErrDiskFull is the error of a batch that adds data while the disk is nearly full.
var ErrDiskFull = fmt.Errorf("%w: the disk is nearly full", ErrUnavailable)

// ErrDiskExhausted is the ErrDiskFull that Admit returns when the store has no room even for a message that is deleted soon.
var ErrDiskExhausted = fmt.Errorf("%w, and deletions need the remaining space", ErrDiskFull)

// How the keeper paces itself.
const (
	spaceInterval = time.Second // between looks at the free disk space
	maxBackoff    = 16          // times Config.RetryInterval
)

// keep is the keeper, the goroutine that owns the instance. It starts the committer, watches the free space, and replaces the instance
// after an I/O error. While there is no instance, it fails all batches. It returns when the store is closed and no batch waits.
func (s *Store) keep(in *instance) {
	space := time.NewTicker(spaceInterval)
	defer space.Stop()
	for in != nil {
		in.start()
		for running := true; running; {
			select {
			case <-in.exited: // closed and drained, or tripped
				running = false
			case <-in.db.Failed():
				running = false
			case <-space.C:
				s.look()
			case <-s.growth.toKeeper:
				s.look()
			}
		}
		if in.db.Err() == nil {
			return
		}
		s.fail(in)
		in = s.reopen()
	}
}

// fail takes a tripped instance out of service.
func (s *Store) fail(in *instance) {
	cause := in.db.Err()
	s.mu.Lock()
	s.in = nil
	s.mu.Unlock()
	s.finish(in.disown(), unavailable(cause), nil)
	s.log.Error("message store is unavailable: publishes that need the disk are refused", "dir", s.c.Dir, "error", cause)
	s.c.OnFailure(unavailable(cause))
	in.db.Detach()
	go in.abandon()
}

// reopen tries to open the store until that succeeds, or returns nil when the
// store is closed meanwhile.
func (s *Store) reopen() *instance {
	pause := s.c.RetryInterval
	retry := time.NewTimer(pause)
	defer retry.Stop()
	for {
		select {
		case <-s.pending.wake:
			c, more := s.pending.take()
			s.finish(c.batches, ErrUnavailable, nil)
			if !more {
				return nil
			}
		case <-retry.C:
			in, err := s.openAndReplay()
			if err == nil {
				s.mu.Lock()
				s.in = in
				s.mu.Unlock()
				s.log.Info("message store is available again", "dir", s.c.Dir)
				s.c.OnFailure(nil)
				return in
			}
			if IsFileDamaged(err) {
				s.onDamage(err)
			}
			s.log.Debug("message store cannot be opened yet", "dir", s.c.Dir, "error", err)
			pause = backoff.Next(pause, s.c.RetryInterval, maxBackoff*s.c.RetryInterval)
			retry.Reset(pause)
		}
	}
}

// look compares the free space of the disk with the limit.
func (s *Store) look() {
	if s.c.MinFreeBytes < 0 {
		return
	}
	du, err := s.c.FS.GetDiskUsage(s.c.Dir)
	if errors.Is(err, vfs.ErrUnsupported) {
		return
	}
	state := diskRoomy
	if err == nil {
		s.limits.own.Store(limitWindow(int64(du.AvailBytes)))
		state = classifyDisk(du.AvailBytes+uint64(s.sumScratch()), uint64(s.c.MinFreeBytes))
	}
	full, wasFull := state >= diskFull, diskState(s.diskState.Swap(int32(state))) >= diskFull
	if full == wasFull {
		return
	}
	if full {
		s.log.Error("disk is nearly full: publishes that need the disk are refused",
			"dir", s.c.Dir, "free_bytes", du.AvailBytes, "limit_bytes", s.c.MinFreeBytes)
		s.c.OnFailure(ErrDiskFull)
		return
	}
	s.log.Info("disk has space again", "dir", s.c.Dir, "free_bytes", du.AvailBytes)
	s.c.OnFailure(nil)
}

func unavailable(cause error) error { return fmt.Errorf("%w: %w", ErrUnavailable, cause) }
