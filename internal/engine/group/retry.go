package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Jobs that wait for a retry are in segments of classRetry. Each of these is sorted by due time, so the node needs only the first job of
// each to know when to wake up. A job is appended to a segment in which it is the last one due, and opens a new segment if there is none.
//
// For example, with pauses of 1 s and 60 s, the jobs with the short pause are due in the order in which they fail, and so are those with
// the long pause. The partition thus needs about one segment for each different pause. Like all segments, these fail over and move with
// their node's data.

// openRetrySegment returns the segment of a run that stays sorted with a job, and leaves the smallest gap before it.
func (p *partition) openRetrySegment(tx *txn.Tx, due ticket.Time, run ticket.Run) (best *segment) {
	for _, s := range p.segments {
		staysSorted := s.lastDue <= due || s.Len() == 0
		fits := s.isRetrying() && s.isOpen && s.run == run && staysSorted
		if fits && (best == nil || s.lastDue > best.lastDue) {
			best = s
		}
	}
	if best == nil {
		id := ticket.ID{Run: run, Time: tx.NewID().Time}
		best = p.addSegment(p.m.cfg.Store, nameSegment(p.key, classRetry, id), msgstore.QueueInfo{})
		best.isOpen, best.run = true, run
	}
	best.lastDue, best.isIdle = due, false
	return best
}

// releaseDue moves the jobs whose time has come to the waiting ones. If the group has ended, it moves all, so that they end with it.
func (p *partition) releaseDue(tx *txn.Tx, s *segment, hasEnded bool) {
	for moved := 0; ; moved++ {
		it := s.findHead()
		if it == nil {
			return
		}
		switch due := p.findDue(&it.Entry.Job); {
		case due > tx.Time() && !hasEnded:
			p.wakeAt(tx, due)
			return
		case moved == maxMoves:
			p.continueLater(tx)
			return
		}
		it = s.loadFirst(tx)
		if it == nil {
			return
		}
		if s.withhold(it) {
			continue
		}
		p.endPause(tx, s, it)
	}
}

// endPause moves a retrying job to the waiting ones.
func (p *partition) endPause(tx *txn.Tx, s *segment, it *disklist.Item) {
	job := s.take(tx, it).Stored
	job.Entry.Job.Due = 0
	p.traceMove(&job)
	p.addStored(tx, classReturned, &job)
}

// findDue returns the time of a job's next attempt.
func (p *partition) findDue(j *msgstore.Job) ticket.Time {
	return queue.CorrectDue(p.m.cfg.Txns.Clock(), j, p.declared)
}

// maxMoves limits the jobs that one transaction moves or deletes.
const maxMoves = 1024

// wakeAt schedules the partition at a time before the next tick. Jobs that are due close together share one wake-up.
func (p *partition) wakeAt(tx *txn.Tx, due ticket.Time) {
	wait := timeOf(due).Sub(timeOf(tx.Time()))
	if wait <= tickInterval {
		p.wakeUp.Set(p.m.cfg.Txns, max(wait, memoryTime), p.schedule)
	}
}
