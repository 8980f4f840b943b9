package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This file keeps the topic index of a partition in step with its segments, and within its limits. The index has all attempted jobs. Fresh
// ones are sorted by age in each segment, so it needs only the first of them.

// Kind implements order.Segment.
func (s *segment) Kind() order.Kind {
	switch s.class {
	case classReturned:
		return order.Returned
	case classRetry:
		return order.Retrying
	default:
		return order.Fresh
	}
}

// hasAttempted reports whether the jobs of a segment may have been with a member.
func (s *segment) hasAttempted() bool { return s.Kind() != order.Fresh }

func (s *segment) locate(it *disklist.Item) (topic uint64, ref order.Ref[*segment]) {
	return dispatch.HashTopic(it.Message.Topic), order.Ref[*segment]{Since: it.Entry.Job.Since, Segment: s, Seq: it.Seq}
}

// addToIndex records the job that follows s.indexed.
func (s *segment) addToIndex(it *disklist.Item) {
	topic, ref := s.locate(it)
	s.indexed, s.indexedSince = it.Seq, max(s.indexedSince, ref.Since)
	s.p.lastSince = max(s.p.lastSince, ref.Since)
	if !s.isWithheld(it) {
		s.p.topics.Add(topic, ref)
	}
}

// removeFromIndex has to be called for each job that leaves a segment.
func (s *segment) removeFromIndex(it *disklist.Item) {
	if it.Seq <= s.indexed {
		s.p.topics.Remove(s.locate(it))
	}
}

// resetIndex forgets the waiting jobs, because segments have come or gone, or may no longer be dispatched.
func (p *partition) resetIndex() {
	for _, s := range p.segments {
		s.indexed, s.indexedSince = 0, 0
	}
	p.topics.RemoveAll()
}

// isUncertain reports whether the segment may have jobs that another node has dispatched.
func (s *segment) isUncertain() bool { return s.mustStay() || s.isSweeping || s.stopsTopics }

// findHorizon returns the time before which the index has all by_topic jobs of the segment. For example, if the segment has fresh jobs
// with the times 10, 20 and 30, and the first two are indexed, the result is 20. The result is order.NoLimit if nothing is missing, and 0
// if the missing jobs may be of any age or may be with a member.
func (s *segment) findHorizon() ticket.Time {
	isEmpty := len(s.Front()) == 0 && !s.HasUnread() && !s.stopsTopics
	isIndexed := s.indexed == s.Last() && !s.isUncertain()
	if !s.hasJobs() || isEmpty || isIndexed {
		return order.NoLimit
	}
	horizon := max(s.indexedSince, 1)
	if s.indexed == 0 {
		if head := s.findHead(); head != nil && !s.p.isByTopic(&head.Entry.Job) {
			return order.NoLimit
		} else if head != nil {
			horizon = head.Entry.Job.Since
		}
	}
	if s.hasAttempted() || s.isUncertain() {
		return 0
	}
	return horizon
}

// findHorizon returns the earliest horizon of all segments. The segment is nil if the index is complete.
func (p *partition) findHorizon() (horizon ticket.Time, of *segment) {
	horizon = order.NoLimit
	for _, s := range p.segments {
		if own := s.findHorizon(); own < horizon {
			horizon, of = own, s
		}
	}
	return horizon, of
}

// chooseSegmentToIndex returns nil unless the horizon has to advance, for a member with room or for another node.
func (p *partition) chooseSegmentToIndex() *segment {
	horizon, s := p.findHorizon()
	switch isWanted := p.requestedSince > horizon || p.pool.HasRoom() && !p.isStopped(); {
	case s == nil || s.isUncertain() || s.isUnchecked(): // those jobs enter the index when they are admitted
		return nil
	case s.hasAttempted():
		return s
	case !isWanted:
		return nil
	case p.requestedSince <= horizon && p.isAheadOfLockstep(s):
		return nil
	case p.isLookAheadFull() && p.findOldestHead((*segment).hasJobs) <= horizon:
		return nil // without such a job, the full indexes of two nodes could wait for each other
	}
	return s
}

// findOldestHead returns the time of the oldest job that is in the index, and is the first of a selected segment.
func (p *partition) findOldestHead(isSelected func(*segment) bool) ticket.Time {
	oldest := order.NoLimit
	for _, s := range p.segments {
		if s.indexed == 0 || !isSelected(s) {
			continue
		}
		if head := s.findHead(); head != nil && head.Seq <= s.indexed {
			oldest = min(oldest, head.Entry.Job.Since)
		}
	}
	return oldest
}

// indexPage extends the front or the index with jobs from the disk. It returns false if they cannot be read yet.
func (s *segment) indexPage(tx *txn.Tx) (hasAdvanced bool) {
	if s.readIfNeededSoon(tx) {
		return true
	}
	if s.IsFetching() {
		return false
	}
	page, err := s.Peek(s.indexed, disklist.PageSize)
	s.logRead(err)
	for _, it := range page {
		s.addToIndex(it)
	}
	isAtEnd := len(page) == 0 && err == nil && s.IsReadable()
	if isAtEnd {
		s.indexed = s.Last()
	}
	return len(page) > 0 || isAtEnd
}

func (s *segment) readIfNeededSoon(tx *txn.Tx) (hasRead bool) {
	return s.isNeededSoon() && s.IsBelowItsPart() && s.readJobs(tx, disklist.PageSize)
}

// minIndexed is the number of jobs that an index may have even if others have used up their share of the memory budget.
const minIndexed = 64

// isLookAheadFull lets each index take as much of that share as it leaves free, so the first group cannot displace later ones.
func (p *partition) isLookAheadFull() bool {
	if p.topics.Len() == 0 {
		return false
	}
	p.chargeIndex(p.topics.Bytes())
	share, limit := p.m.indexShare, p.m.cfg.Settings.GroupSettings().LookAhead
	lacksMemory := p.topics.Len() >= minIndexed && int64(p.indexBytes) >= share.Limit()-share.Used()
	return lacksMemory || limit > 0 && p.topics.Len() >= limit
}

func (p *partition) chargeIndex(bytes int) {
	p.m.indexShare.Add(bytes - p.indexBytes)
	p.indexBytes = bytes
}

// findGrantHorizon limits the grants for other nodes while the index is full, and mostly of jobs that have had an attempt. The index has
// to take every job that fails on this node, so granting younger jobs would let it grow without a limit.
func (p *partition) findGrantHorizon() ticket.Time {
	isMostlyAttempted := 2*p.measure((*segment).hasAttempted).count > int64(p.topics.Len())
	if isMostlyAttempted && p.isLookAheadFull() {
		return p.findOldestHead((*segment).hasAttempted)
	}
	return order.NoLimit
}

// maxSortedSegments limits the open segments for fresh jobs. Each backlog that another node or a command passes on needs one.
const maxSortedSegments = 16

// openSortedSegment returns the segment for a fresh job with the policy by_topic.
func (p *partition) openSortedSegment(tx *txn.Tx, c class, since ticket.Time) *segment {
	open := 0
	for _, s := range p.segments {
		if !s.isOpen || s.class != c {
			continue
		}
		if s.lastSince <= since {
			return s
		}
		open++
	}
	if open >= maxSortedSegments && c == classNew {
		return p.openSegment(tx, classReturned, false)
	}
	return p.addOpenSegment(tx, c, false)
}
