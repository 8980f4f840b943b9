package group

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file decides when the jobs of a lane are in memory. All lanes of a node share one limit; see disklist.Memory. A lane is read only
// when its first job is about to leave it, which findHead shows without the payload.

// maxReadBytes limits what all lanes together read before they wait for a batch. A job that is lent, moved or buried is written again,
// and stays in memory until then.
const maxReadBytes = maxPages * msgstore.PageBytes

// mayRead reports whether a lane may be read now. If not, the partition is scheduled when it may.
func (p *partition) mayRead(tx *txn.Tx) bool {
	if p.m.readBytes < maxReadBytes {
		return true
	}
	tx.OnDurable(func(*txn.Tx) { p.m.readBytes = 0 })
	p.continueLater(tx)
	return false
}

// readJobs reports whether jobs have entered the front. If they do so later, the partition is scheduled.
func (l *lane) readJobs(tx *txn.Tx, limit int) bool {
	if !l.CanLoad() || !l.p.mayRead(tx) {
		return false
	}
	before := l.HeldBytes()
	hasRead, err := l.LoadAtMost(limit)
	l.logRead(err)
	l.p.m.readBytes += l.HeldBytes() - before
	return hasRead
}

func (l *lane) logRead(err error) {
	if err != nil && !errors.Is(err, msgstore.ErrUnavailable) && !errors.Is(err, msgstore.ErrClosed) {
		l.p.m.cfg.Logger.Warn("could not read the messages of a shared subscription; retrying", "group", l.p.key.String(), "error", err)
	}
}

// loadFirst returns the first job, or nil if there is none or it cannot be read yet.
func (l *lane) loadFirst(tx *txn.Tx) *disklist.Item {
	if len(l.Front()) == 0 && !l.readJobs(tx, disklist.PageSize) {
		return nil
	}
	return l.Front()[0]
}

// findHead is loadFirst for a caller that does not take the job, and needs only its entry.
func (l *lane) findHead() *disklist.Item {
	head, err := l.Head()
	l.logRead(err)
	return head
}

// isNeededSoon reports whether some member may ask for the jobs of the lane at any moment.
func (l *lane) isNeededSoon() bool {
	return l.isWaiting() && !l.isHeld && l.p.pool.Online > 0 && !l.p.isPaused()
}

// trimLanes gives back what the lanes have beyond their part of the memory.
func (p *partition) trimLanes(tx *txn.Tx) {
	for _, l := range p.lanes {
		if !l.isMoving {
			l.Trim(tx)
		}
	}
}

// unloadIdleLanes is called by tick. A lane from which jobs are dropped or become due one by one is thus not read again for each.
func (p *partition) unloadIdleLanes() {
	for _, l := range p.lanes {
		if !l.isNeededSoon() && !l.isMoving {
			l.Unload()
		}
		l.isMoving = false
	}
}
