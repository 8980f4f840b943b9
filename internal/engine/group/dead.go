package group

import (
	"cmp"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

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
