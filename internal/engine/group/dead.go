package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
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

// isTrimmed leaves out the expendable dead letters that are held. They cannot be deleted, and the newer ones need a limit meanwhile.
func (s *segment) isTrimmed() bool { return s.hasOwnDead() && !(s.isExpendable && s.isHeld) }

// keepsAllDead reports whether the group has promised not to delete jobs at a limit. The setting 0 asks for no dead letters at all.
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
	s := p.m.cfg.Settings.GroupSettings()
	return dead.count >= int64(s.MaxDeadLetters) || s.MaxDeadLetterBytes > 0 && dead.bytes >= s.MaxDeadLetterBytes
}

// hasSurplusDead reports whether the partition has too many dead letters of the kind that s has.
func (p *partition) hasSurplusDead(tx *txn.Tx, s *segment) bool {
	switch {
	case p.isForgettable(tx):
		return true
	case p.roster == nil: // the declaration may only be unknown
		return false
	case s.isExpendable:
		return p.exceedsDeadLimit(p.measure((*segment).isTrimmed)) || p.lacksDiskRoomForExpendable()
	}
	return p.exceedsDeadLimit(p.measure((*segment).hasOwnOrdinaryDead)) && !p.keepsAllDead()
}

func (p *partition) exceedsDeadLimit(dead amount) bool {
	s := p.m.cfg.Settings.GroupSettings()
	return dead.count > int64(s.MaxDeadLetters) || s.MaxDeadLetterBytes > 0 && dead.bytes > s.MaxDeadLetterBytes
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
		if s.isExpendable && !p.isForgettable(tx) {
			p.countExpended(&s.Front()[0].Stored)
		}
		s.take(tx, s.Front()[0])
		p.m.evicted.Inc()
	}
}

func (s *segment) describeDead(it *disklist.Item) groupinfo.DeadLetter {
	d := it.Entry.Job.Death
	return groupinfo.DeadLetter{Job: s.describe(it), Reason: d.Reason, Code: d.Code, Error: d.Error, Member: d.Member, Died: timeOf(d.At)}
}

// DeadLetters implements groupinfo.Reader.
func (m *Manager) DeadLetters(k Key, from string, visit func(groupinfo.DeadLetter) bool) error {
	var cursors []cursor
	m.cfg.Txns.Do(func(*txn.Tx) { cursors = m.selectSegments(k, (*segment).isDead, "") })
	segmentID, seq := parseID(from)
	cursors = slices.DeleteFunc(cursors, func(c cursor) bool { return c.segment.id() < segmentID })
	if len(cursors) > 0 && cursors[0].segment.id() == segmentID {
		cursors[0].after = max(seq, 1) - 1
	}
	return visitSegments(cursors, (*segment).describeDead, visit)
}
