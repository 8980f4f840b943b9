package msgstore

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// Submit is Commit for a caller that has already made the same changes in its memory. It never blocks, and the store never
// refuses the batch, so the caller has to use Admit and AwaitRoom before it accepts new messages.
//
// An error means only that the batch is not durable yet. The store keeps it, and writes it before any later batch or read
// succeeds. The callbacks of both methods run in the order of the calls. Submit returns false, and does not call done, if the
// store is closed.
func (s *Store) Submit(b *Batch, done func(error)) bool {
	b.done, b.at, b.isSubmitted = done, time.Now(), true
	_, ok := s.pending.put(b)
	b.free()
	return ok
}

// Admit returns the reason why the store takes no new messages at present, or nil.
func (s *Store) Admit() error {
	if s.isSealed.Load() {
		return ErrClosed
	}
	if err := s.halted.Load(); err != nil {
		return *err
	}
	if err := s.Err(); err != nil {
		if !errors.Is(err, ErrDiskFull) {
			return err
		}
		s.n.refused.Inc()
		if s.loadDiskState() == diskExhausted {
			return ErrDiskExhausted
		}
		return err
	}
	if log := s.changeLog.Load(); log != nil && *log != nil {
		if _, refuses := (*log).Begin(); refuses {
			return ErrNoCopy
		}
	}
	return nil
}

// AwaitRoom blocks while Config.PendingBytes wait for the disk.
func (s *Store) AwaitRoom() {
	p := &s.pending
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isFull(1) {
		s.n.blocked.Inc()
	}
	for p.isFull(1) {
		p.awaitSpace()
	}
}

// RequireCopy makes the batch fail with ErrNoCopy whenever a batch with new messages would.
func (b *Batch) RequireCopy() { b.grows = true }

// unwritten keeps the batches of Submit that have failed with their instance. Their callers have already made the same changes in memory
// and cannot undo them, so the next instance writes these batches before any other.
type unwritten struct {
	mu     sync.Mutex
	failed commit
}

func (u *unwritten) keep(failed []Batch) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for i := range failed {
		if b := &failed[i]; b.isSubmitted && b.Len() > 0 {
			u.failed.add(b)
		}
	}
}

// openAndReplay opens another instance, and writes the batches that have failed. The first ones may be on the disk already,
// which does no harm, because all later ones are repeated too.
func (s *Store) openAndReplay() (*instance, error) {
	in, err := s.openInstance()
	u := &s.unwritten
	u.mu.Lock()
	batches := u.failed.batches
	u.mu.Unlock()
	if err != nil || len(batches) == 0 {
		return in, err
	}
	if err := in.replay(batches); err != nil {
		in.db.Detach()
		go in.abandon()
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.failed = commit{}
	return in, nil
}

func (in *instance) replay(batches []Batch) (err error) {
	defer func() {
		if r := recover(); r != nil { // Pebble panics on some failed writes
			err = fmt.Errorf("%v", r)
			in.db.Fail(err)
		}
	}()
	in.updateFormat()
	in.applyCommit(batches, make([]error, len(batches)), false)
	if err := in.db.Err(); err != nil {
		return err
	}
	return in.syncLog()
}
