package group

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file decides when the jobs of a segment are in memory. All segments of a node share one limit; see disklist.Memory. A segment is
// read only when its first job is about to leave it, which findHead shows without the payload.

// maxReadBytes limits what all segments together read before they wait for a batch. A job that is dispatched, moved or buried is written
// again, and stays in memory until then.
const maxReadBytes = maxPages * msgstore.PageBytes

// mayRead reports whether a segment may be read now. If not, the partition is scheduled when it may.
func (p *partition) mayRead(tx *txn.Tx) bool {
	if p.m.readBytes < maxReadBytes {
		return true
	}
	tx.OnDurable(func(*txn.Tx) { p.m.readBytes = 0 })
	p.continueLater(tx)
	return false
}

// readJobs reports whether jobs have entered the front. If they do so later, the partition is scheduled.
func (s *segment) readJobs(tx *txn.Tx, limit int) bool {
	if !s.CanLoad() || !s.p.mayRead(tx) {
		return false
	}
	before := s.ChargedBytes()
	hasRead, err := s.LoadAtMost(limit)
	s.logRead(err)
	s.p.m.readBytes += s.ChargedBytes() - before
	return hasRead
}

func (s *segment) logRead(err error) { s.p.logRead(err) }

func (p *partition) logRead(err error) {
	if err != nil && !errors.Is(err, msgstore.ErrUnavailable) && !errors.Is(err, msgstore.ErrClosed) {
		p.m.cfg.Logger.Warn("could not read the messages of a shared subscription; retrying", "group", p.key.String(), "error", err)
	}
}

// loadFirst returns the first job, or nil if there is none or it cannot be read yet.
func (s *segment) loadFirst(tx *txn.Tx) *disklist.Item {
	if len(s.Front()) == 0 && !s.readJobs(tx, disklist.PageSize) {
		return nil
	}
	return s.Front()[0]
}

// findHead is loadFirst for a caller that does not take the job, and needs only its entry.
func (s *segment) findHead() *disklist.Item {
	head, err := s.Head()
	s.logRead(err)
	return head
}

// isNeededSoon reports whether some member may ask for the jobs of the segment at any moment.
func (s *segment) isNeededSoon() bool {
	if s.isUnchecked() {
		return !s.isHeld && !s.p.keys.isStalled
	}
	return s.isWaiting() && !s.mustStay() && s.p.pool.Online > 0 && !s.p.isPaused()
}

// trimSegments gives back what the segments have beyond their part of the memory.
func (p *partition) trimSegments(tx *txn.Tx) {
	for _, s := range p.segments {
		if !s.isMoving {
			s.Trim(tx)
		}
	}
}

// unloadIdleSegments is called by tick. A segment from which jobs are dropped or become due one by one is thus not read again for each.
func (p *partition) unloadIdleSegments() {
	for _, s := range p.segments {
		if !s.isNeededSoon() && !s.isMoving {
			s.Unload()
		}
		s.isMoving = false
	}
}
