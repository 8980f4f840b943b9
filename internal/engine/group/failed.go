package group

import (
	"cmp"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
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

// Dead letters are jobs in segments of their own, so they fail over and move like waiting jobs.

// bury makes a dead letter of a job that no other member may get.
func (p *partition) bury(tx *txn.Tx, job *msgstore.Stored, death msgstore.Death) {
	death.At = tx.WallTime()
	dead := *job
	dead.Entry.Job.Death, dead.Entry.Job.Due = &death, 0
	dead.Entry.Job.LastFailure = nil
	p.count(tx).Dead++
	p.addStored(tx, classDead, &dead)

	why := loss.DeadLetter
	switch death.Reason {
	case groupinfo.ReasonNotAuthorized:
		why = loss.NotAuthorized
	case groupinfo.ReasonSessionEnded:
		why = loss.SessionEnded
	case groupinfo.ReasonTooLarge:
		why = loss.TooLarge
	case groupinfo.ReasonNoMember:
		why = loss.NoMember
	}
	member := message.SessionID{Mountpoint: p.key.Mountpoint, ClientID: death.Member}
	p.m.cfg.Losses.Add(loss.Loss{Reason: why, Client: member, Topic: job.Message.Topic, Message: job.Message})
}

// findLastRefuser returns a client id, or "" if that member has left.
func (p *partition) findLastRefuser(j *msgstore.Job) string {
	for w := range p.pool.Members() {
		if w.Hash() == j.Refusers[len(j.Refusers)-1] {
			return w.ClientID
		}
	}
	return ""
}

func (s *segment) hasOwnDead() bool         { return s.isDead() && s.isOwn() }
func (s *segment) hasOwnOrdinaryDead() bool { return s.hasOwnDead() && !s.isExpendable }

// isTrimmed reports whether the dead letters of the segment count against the limits. Expendable ones do not while they are held. They
// cannot be deleted then, and would leave no room for the newer ones.
func (s *segment) isTrimmed() bool { return s.hasOwnDead() && !(s.isExpendable && s.isHeld) }

// keepsAllDead reports whether the group stops its members at the limit for dead letters, instead of deleting the oldest ones. A group
// that refuses publishers does so, because it has promised to lose nothing. With max_dead_letters = 0, it keeps no dead letters at all.
func (p *partition) keepsAllDead() bool {
	if p.declared != nil && p.declared.DropsOldDead {
		return false
	}
	return p.overflow() == groupinfo.Refuse && p.m.cfg.Settings.GroupSettings().MaxDeadLetters > 0
}

// hasNoRoomForDead reports whether the members on this node have to stop, because each job that they fail would add a dead letter.
func (p *partition) hasNoRoomForDead() bool {
	dead := p.measure((*segment).hasOwnOrdinaryDead)
	if dead.count == 0 || !p.keepsAllDead() {
		return false
	}
	limit := p.findDeadLimit()
	return dead.count >= limit.count || dead.bytes >= limit.bytes
}

// findDeadLimit returns the room for dead letters. A group that is not declared may have to bury its whole backlog.
func (p *partition) findDeadLimit() amount {
	s := p.m.cfg.Settings.GroupSettings()
	limit := amount{int64(s.MaxDeadLetters), cmp.Or(s.MaxDeadLetterBytes, math.MaxInt64)}
	if p.declared == nil && s.HasAutoDeadLetters {
		limit.count = math.MaxInt64
	}
	return limit
}

// hasSurplusDead reports whether the first dead letter of s has to be deleted.
func (p *partition) hasSurplusDead(tx *txn.Tx, s *segment) bool {
	switch {
	case p.isForgettable(tx) && (p.isDeleted || p.hasExpired(tx, s.findHead())), p.mustGiveWay(diskshare.Leftover):
		return true
	case p.roster == nil && p.endedAt.IsZero(): // the declaration may only be unknown
		return false
	case s.isExpendable:
		return p.exceedsDeadLimit(p.measure((*segment).isTrimmed)) || p.lacksDiskRoomForExpendable()
	}
	return p.exceedsDeadLimit(p.measure((*segment).hasOwnOrdinaryDead)) && !p.keepsAllDead()
}

func (p *partition) exceedsDeadLimit(dead amount) bool {
	limit := p.findDeadLimit()
	return dead.count > limit.count || dead.bytes > limit.bytes
}

// hasExpired reports whether a dead letter of a group that has ended is old enough to be deleted, and is false for nil. The time of a
// death comes from the wall clock, which may have been set forward. So the job must also be that old by the steady clock.
func (p *partition) hasExpired(tx *txn.Tx, it *disklist.Item) bool {
	expiry := p.m.cfg.Settings.GroupSettings().UndeclaredDeadExpiry
	return it != nil && tx.WallTime() >= it.Entry.Job.Death.At+toTicketTime(expiry) && hasWaited(tx, it, expiry)
}

// trimDeadLetters deletes dead letters beyond the limits, if s has the oldest ones of its kind.
func (p *partition) trimDeadLetters(tx *txn.Tx, s *segment) {
	oldest := slices.IndexFunc(p.segments, func(other *segment) bool {
		return other.isTrimmed() && other.Len() > 0 && other.isExpendable == s.isExpendable
	})
	if s.isHeld || oldest < 0 || p.segments[oldest] != s {
		return
	}
	for n := 0; p.hasSurplusDead(tx, s) && s.loadFirst(tx) != nil; n++ {
		if n == maxMoves {
			p.continueLater(tx)
			return
		}
		p.countEvicted(s, &s.take(tx, s.Front()[0]).Stored)
	}
}

// countEvicted counts a dead letter that has left s. The deletion of a group has announced its own losses.
func (p *partition) countEvicted(s *segment, job *msgstore.Stored) {
	p.m.evicted.Inc()
	if p.isDeleted {
		return
	}
	why := loss.DeadLetterDropped
	if s.isExpendable {
		why = loss.UnconfirmedDropped
		p.unlogged.expended.jobs++
	}
	member := message.SessionID{Mountpoint: p.key.Mountpoint, ClientID: job.Entry.Job.Death.Member}
	p.m.cfg.Losses.Add(loss.Loss{Reason: why, Client: member, Topic: job.Message.Topic, Message: job.Message})
}

func (s *segment) describeDead(it *disklist.Item) groupinfo.DeadLetter {
	d := it.Entry.Job.Death
	letter := groupinfo.DeadLetter{Job: s.describe(it), Reason: d.Reason, Died: timeOf(d.At)}
	letter.Member, letter.Error = d.Member, d.Error
	letter.Code = d.Code
	return letter
}

// DeadLetters implements groupinfo.Reader.
func (m *Manager) DeadLetters(k Key, selection groupinfo.Selection, from string, visit func(groupinfo.DeadLetter) bool) error {
	var cursors []cursor
	m.cfg.Txns.Do(func(*txn.Tx) { cursors = m.selectFrom(k, (*segment).isDead, from) })
	if selection.HasFilters() && selection.ID == "" {
		isSelected := func(s *segment, it *disklist.Item) bool { return selection.Matches(new(s.describeDead(it))) }
		m.cfg.Txns.Do(func(*txn.Tx) {
			for i := range cursors {
				cursors[i].beginSearch(selection, isSelected)
			}
		})
	}
	return visitSegments(cursors, (*segment).describeDead, visit)
}
