package group

import (
	"context"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file adds messages to histories, and drops their oldest ones. history_read.go reads them. See DESIGN.md.

func (s *segment) isHistory() bool     { return s.class == classHistory }
func (s *segment) hasOwnHistory() bool { return s.isHistory() && s.isOwn() }

// hasHistory needs no search, because classHistory is the last class.
func (p *partition) hasHistory() bool {
	return len(p.segments) > 0 && p.segments[len(p.segments)-1].isHistory()
}

// HasHistory reports whether this node has messages of a history. It may be a second late, and does not block.
func (m *Manager) HasHistory() bool { return m.hasHistory.Load() }

// IssueReceipt returns the Arrival.ReceivedAt for a message that goes to a history. Like the times of jobs with the policy by_topic,
// the results always rise.
func (m *Manager) IssueReceipt(tx *txn.Tx) ticket.Time {
	m.lastReceipt = max(m.peers.clock.read(tx.Time()), m.lastReceipt+1)
	return ticket.Time(m.toWall(m.lastReceipt).UnixMicro())
}

// AddToHistory adds a message to the batch of the transaction, or drops it if there is no room. It needs no Check, and ignores a.Done.
func (m *Manager) AddToHistory(tx *txn.Tx, a *Arrival) {
	p := m.findPartition(a.Key)
	p.updateMembers(tx, a.Roster)
	if !p.declared.IsHistory() { // it was deleted after the match
		return
	}
	p.count(tx).Accepted++
	job := msgstore.Job{Since: tx.Time(), Policy: string(a.Policy), IsHistory: true}
	setReceived(&job, a.ReceivedAt)
	stored := msgstore.Stored{Message: a.Message, Entry: msgstore.Entry{Group: a.Key.Name, Filter: a.Key.Filter, Job: job}}
	switch {
	case m.cfg.Txns.Admit() != nil:
		p.dropFromHistory(tx, &job, groupinfo.GapStore)
	case m.historyLimit.Load() == 0:
		p.dropFromHistory(tx, &job, groupinfo.GapDisk)
	case m.mayBeRepeat(a.Resent):
		p.addResent(tx, classHistory, &disklist.Item{Stored: stored, IsStored: true}, *a.Resent)
	default:
		p.addStored(tx, classHistory, &stored)
	}
}

// openHistorySegment returns a segment that stays sorted by age with one more message. It chooses the tightest fit, so the messages
// of another node need only as many segments as they had there.
func (p *partition) openHistorySegment(tx *txn.Tx, since ticket.Time) (best *segment) {
	for _, s := range p.segments {
		fits := s.isHistory() && s.isOpen && s.lastSince <= since
		if fits && (best == nil || s.lastSince > best.lastSince) {
			best = s
		}
	}
	if best == nil {
		best = p.addOpenSegment(tx, classHistory, false)
	}
	return best
}

// LimitHistories divides room among the histories on this node, and returns their size. The largest ones shrink first.
func (m *Manager) LimitHistories(room int64) (used int64) {
	if !m.HasHistory() {
		m.historyLimit.Store(room)
		return 0
	}
	var sizes []int64
	m.visit(func(p *partition, _ *txn.Tx) {
		if p.hasHistory() {
			size := p.measure((*segment).hasOwnHistory).bytes
			sizes, used = append(sizes, size), used+size
		}
	})
	m.historyLimit.Store(diskshare.FindEqualShare(sizes, room))
	if used > room {
		m.visit(func(p *partition, tx *txn.Tx) {
			if p.hasHistory() {
				p.schedule(tx)
			}
		})
	}
	return used
}

// unlimitedHistory is Manager.historyLimit until the disks have been measured.
const unlimitedHistory = math.MaxInt64

// trimHistory drops the messages whose time has ended, and the oldest ones beyond the limits.
func (p *partition) trimHistory(tx *txn.Tx) {
	for _, s := range p.segments {
		if s.isHistory() {
			s.sweepGone(tx)
		}
	}
	for range maxMoves {
		s, cause := p.chooseHistoryToTrim(tx)
		if s == nil || s.loadFirst(tx) == nil {
			return
		}
		p.dropFromHistory(tx, &s.take(tx, s.Front()[0]).Entry.Job, cause)
	}
	p.continueLater(tx)
}

// chooseHistoryToTrim returns the segment whose first message has to go, or nil. The cause is empty if its time has ended.
func (p *partition) chooseHistoryToTrim(tx *txn.Tx) (oldest *segment, cause groupinfo.GapCause) {
	oldestSince := ticket.Time(math.MaxInt64)
	for _, s := range p.segments {
		if !s.isHistory() || s.Len() == 0 || s.isSweeping {
			continue
		}
		switch head := s.findHead(); {
		case head == nil:
		case s.hasOutlived(tx, head):
			return s, ""
		case s.isOwn() && head.Entry.Job.Since < oldestSince:
			oldest, oldestSince = s, head.Entry.Job.Since
		}
	}
	cause = p.findExcess()
	if cause == "" {
		return nil, ""
	}
	return oldest, cause
}

// hasOutlived reports whether a message is older than its history asks for, or that history has been deleted.
func (s *segment) hasOutlived(tx *txn.Tx, it *disklist.Item) bool {
	p, cluster := s.p, s.p.m.cfg.Cluster
	if p.declared.IsHistory() { // the holder may have dropped and counted a held message
		return !s.isHeld && tx.Time() >= it.Entry.Job.Since+toTicketTime(p.declared.History)
	}
	// After a wipe of the metadata, the operator may still declare the history again.
	return s.isOwn() && it.Entry.To.Cluster == cluster.ClusterID() && cluster.HasCurrentView()
}

// findExcess returns the reason why the history on this node is too large, or "".
func (p *partition) findExcess() groupinfo.GapCause {
	load := p.measure((*segment).hasOwnHistory)
	if load.bytes > p.m.historyLimit.Load() {
		return groupinfo.GapDisk
	}
	if !p.declared.IsHistory() {
		return ""
	}
	maxCount, maxBytes := p.findLimits()
	hasTooMany, isTooLarge := maxCount >= 0 && load.count > maxCount, maxBytes >= 0 && load.bytes > maxBytes
	if hasTooMany || isTooLarge {
		return groupinfo.GapLimit
	}
	return ""
}

// dropFromHistory counts a message that is in no segment. That is never a loss, because no subscriber waits for it.
func (p *partition) dropFromHistory(tx *txn.Tx, j *msgstore.Job, cause groupinfo.GapCause) {
	p.count(tx).Dropped++
	if cause != "" {
		p.gap.extend(gap{j.Since, cause})
	}
}

// purgeHistory drops the messages of a history that are selected.
func (m *Manager) purgeHistory(ctx context.Context, k Key, selection groupinfo.JobSelection) (n int, err error) {
	err = m.changeSegments(ctx, k, (*segment).isHistory, func(tx *txn.Tx, s *segment, it *disklist.Item) error {
		if m.isSelected(selection, it) {
			s.p.dropFromHistory(tx, &s.take(tx, it).Entry.Job, "")
			n++
		}
		return nil
	})
	return n, err
}

// moveHistory is Move between two histories, as after a change of the topic.
func (m *Manager) moveHistory(ctx context.Context, from, to Key, until time.Time) (n groupinfo.Transfer, err error) {
	err = m.changeSegments(ctx, from, (*segment).isHistory, func(tx *txn.Tx, s *segment, it *disklist.Item) error {
		if !m.isSelected(groupinfo.JobSelection{Until: until}, it) {
			return nil
		}
		if !topic.Match(to.Filter, it.Message.Topic) {
			n.Skipped++
			return nil
		}
		target := m.findPartition(to)
		if err := target.checkTransfer(tx, true); err != nil {
			return err
		}
		moved := s.take(tx, it).Stored
		moved.Entry.Group, moved.Entry.Filter = to.Name, to.Filter
		s.p.count(tx).Moved++
		target.count(tx).Accepted++
		target.gap.extend(s.p.gap)
		target.addStored(tx, classHistory, &moved)
		n.Done++
		return nil
	})
	return n, err
}

// gap describes the newest message that a history has dropped before its time. It is zero if there is none.
type gap struct {
	since ticket.Time
	cause groupinfo.GapCause
}

func (g *gap) extend(other gap) {
	if other.since > g.since {
		*g = other
	}
}

func readGap(r *fields.Reader) gap {
	return gap{ticket.Time(r.Number()), groupinfo.GapCause(r.Text())}
}

// saveGap adds the gap to the transaction, if it has changed. A gap ends when its message would have expired anyway.
func (p *partition) saveGap(tx *txn.Tx) {
	if p.declared.IsHistory() && p.describeGap(tx) == (groupinfo.Gap{}) {
		p.gap = gap{}
	}
	if p.gap == p.savedGap {
		return
	}
	p.savedGap = p.gap
	if name := nameOf(prefixGap, p.key); p.gap == (gap{}) {
		tx.LazyBatch().DeleteSession(name)
	} else {
		tx.LazyBatch().PutNote(name, 0, fields.AppendStrings(fields.AppendNumbers(nil, uint64(p.gap.since)), string(p.gap.cause)))
	}
}

func (p *partition) describeGap(tx *txn.Tx) groupinfo.Gap {
	if p.gap == (gap{}) || !p.declared.IsHistory() || tx.Time() >= p.gap.since+toTicketTime(p.declared.History) {
		return groupinfo.Gap{}
	}
	return groupinfo.Gap{Accepted: p.m.toWall(p.gap.since), Cause: p.gap.cause}
}
