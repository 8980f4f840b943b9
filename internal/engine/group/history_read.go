package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// historyReader merges the segments of a history by age. It is used outside of transactions.
type historyReader struct {
	// ranges are in the order of their segments' IDs, which decides between messages of equal age.
	ranges []*historyRange
	missed int
}

// historyRange is the selected part of one segment. It reads a page only when that may have the oldest message, so only segments
// whose times overlap are in memory together.
type historyRange struct {
	cursor
	page []msgstore.Stored
	// before is the sequence number after which the range begins.
	before uint64
	// notBefore is no later than the time of the next message.
	notBefore ticket.Time
}

// historyEntry is a message that has been read from a segment.
type historyEntry struct {
	msgstore.Stored
	segmentID string
	// before is that of its historyRange.
	before uint64
}

func formatPosition(segmentID string, e *msgstore.Stored) string {
	return fmt.Sprintf("%014x-%s-%012x", e.Entry.Job.Since, segmentID, e.Seq)
}

// openHistory selects the durable messages of a history from a position on.
func (m *Manager) openHistory(k Key, period groupinfo.Period, from string) (*historyReader, error) {
	if !m.cfg.Failover.AcceptsOffers() {
		return nil, groupinfo.ErrStarting
	}
	var cursors []cursor
	m.cfg.Txns.Do(func(*txn.Tx) {
		// A node that has returned answers for its segments, although it may not have asked for them back yet.
		cursors = m.selectSegments(k, func(s *segment) bool {
			isReadHere := s.isOwn() || !m.cfg.Cluster.CanDispatchTo(s.taken.node)
			return s.isHistory() && s.resent == nil && isReadHere
		}, "")
	})
	r := &historyReader{}
	for _, c := range cursors {
		var err error
		part := &historyRange{cursor: c}
		m.cfg.Txns.Do(func(*txn.Tx) { err = part.narrow(period, from) })
		if err != nil {
			return nil, err
		}
		if !part.isAtEnd() {
			part.before = part.after
			r.ranges = append(r.ranges, part)
		}
	}
	return r, nil
}

// narrow limits the range to a period, and to the positions from a given one on.
func (r *historyRange) narrow(period groupinfo.Period, from string) (err error) {
	s, toWall := r.segment, r.segment.p.m.toWall
	head, err := s.Head()
	if head == nil {
		r.last = r.after
		return err
	}
	r.after = min(head.Seq-1, r.last)
	r.last, err = s.findLast(r.after, r.last, func(it *disklist.Item) bool {
		return period.Until.IsZero() || toWall(it.Entry.Job.Since).Before(period.Until)
	})
	if err != nil {
		return err
	}
	r.notBefore = head.Entry.Job.Since
	r.after, err = s.findLast(r.after, r.last, func(it *disklist.Item) bool {
		return toWall(it.Entry.Job.Since).Before(period.Since) || formatPosition(s.id(), &it.Stored) < from
	})
	return err
}

// findLast returns the sequence number of the last message in (low, high] for which isEarly holds, or low if there is none. isEarly
// must hold for all messages before such a one. The search begins at the end and doubles its steps, so older messages cost nothing.
func (s *segment) findLast(low, high uint64, isEarly func(*disklist.Item) bool) (uint64, error) {
	for step := uint64(1); low < high; step = min(2*step, high-low) {
		probe := high - min(step, (high-low+1)/2)
		next, err := s.PeekEntries(probe, 1)
		if err != nil {
			return 0, err
		}
		if len(next) > 0 && next[0].Seq <= high && isEarly(next[0]) {
			low = next[0].Seq
		} else {
			high = probe
		}
	}
	return low, nil
}

func (r *historyRange) isAtEnd() bool { return r.countLeft() == 0 }

// countLeft also counts the messages that a purge has deleted between others.
func (r *historyRange) countLeft() int { return len(r.page) + int(r.last-r.after) }

// readPage fills r.page. It returns the number of messages that have left the segment before they were read.
func (r *historyRange) readPage() (missed int, err error) {
	r.withPage(func(*txn.Tx) {
		removed := r.after
		if head := r.segment.findHead(); head != nil {
			removed = min(max(head.Seq-1, r.after), r.last)
		} else if r.segment.Len() == 0 {
			removed = r.last
		}
		missed, r.after = int(removed-r.after), removed
		err = r.searchPage(func(it *disklist.Item) error {
			r.page = append(r.page, it.Stored)
			return nil
		})
	})
	r.after = min(r.after, r.last)
	return missed, err
}

func (r *historyRange) findNextTime() ticket.Time {
	if len(r.page) > 0 {
		return r.page[0].Entry.Job.Since
	}
	return r.notBefore
}

func (r *historyReader) countLeft() (n int) {
	for _, part := range r.ranges {
		n += part.countLeft()
	}
	return n
}

func (r *historyReader) countMissed() int { return r.missed }

// readNext returns the next messages, up to about a page. They are valid after an error too.
func (r *historyReader) readNext() (entries []historyEntry, err error) {
	for count, bytes := 0, 0; len(r.ranges) > 0 && count < disklist.PageSize && bytes < msgstore.PageBytes; count++ {
		oldest := slices.MinFunc(r.ranges, func(a, b *historyRange) int { return cmp.Compare(a.findNextTime(), b.findNextTime()) })
		if len(oldest.page) == 0 {
			missed, err := oldest.readPage()
			if err != nil {
				return entries, err
			}
			r.missed += missed
		} else {
			next := oldest.page[0]
			oldest.page, oldest.notBefore = oldest.page[1:], next.Entry.Job.Since
			bytes += next.Message.Size()
			entries = append(entries, historyEntry{next, oldest.segment.id(), oldest.before})
		}
		r.ranges = slices.DeleteFunc(r.ranges, (*historyRange).isAtEnd)
	}
	return entries, nil
}

// beginSearch lets the reader skip the messages that earlier pages have found not to match a topic filter.
func (r *historyReader) beginSearch(filter string) {
	for _, part := range r.ranges {
		part.beginSearch(filter, func(_ *segment, it *disklist.Item) bool { return topic.Match(filter, it.Message.Topic) })
	}
	r.ranges = slices.DeleteFunc(r.ranges, (*historyRange).isAtEnd)
}

// ReadHistory implements groupinfo.Histories.
func (m *Manager) ReadHistory(ctx context.Context, k Key, period groupinfo.Period, filter, from string, visit func(groupinfo.HistoryMessage) bool) error {
	r, err := m.openHistory(k, period, from)
	if err == nil && filter != "" {
		m.cfg.Txns.Do(func(*txn.Tx) { r.beginSearch(filter) })
	}
	for err == nil && r.countLeft() > 0 {
		var entries []historyEntry
		entries, err = r.readNext()
		for _, e := range entries {
			j := &e.Entry.Job
			if !visit(groupinfo.HistoryMessage{
				Position: formatPosition(e.segmentID, &e.Stored), Message: e.Message, Accepted: m.toWall(j.Since), ReceivedAt: j.FirstReceived(),
			}) {
				return nil
			}
		}
		err = cmp.Or(err, ctx.Err())
	}
	return err
}
