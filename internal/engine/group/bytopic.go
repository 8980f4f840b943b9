package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file keeps the waiting jobs in the topic index, and dispatches those that the index selects. dispatched.go adds the jobs in outboxes
// and queues, grants.go carries the notes of the index, and peers.go says which nodes it has to ask.

func (p *partition) isByTopic(j *msgstore.Job) bool { return p.policyOf(j) == dispatch.ByTopic }

// useOrder switches on the topic index of the partition, and the exchange of grants on its node. It is called whenever a job, a
// declaration or a note shows the policy by_topic. A node that never sees that policy does no work for it.
func (p *partition) useOrder() {
	if !p.isOrdered {
		p.isOrdered = true
		p.topics.NumberRequestsFrom(uint64(p.m.cfg.Txns.Run()))
		p.m.peers.start()
		p.awaitsQueues = len(p.m.peers.covered) > 0
		if p.awaitsQueues { // the caller may have locked a queue, so releaseFetched asks them
			latch.Signal(p.m.peers.woken)
		}
	}
}

// isStopped reports whether no job may be dispatched, because of a pause or of a node that is down.
func (p *partition) isStopped() bool {
	return p.isPaused() || p.m.peers.awaited != "" || p.awaitsQueues
}

// describeRules is describeGroup for the calls that need no horizon.
func (p *partition) describeRules() order.Group {
	failsAlone := p.declared != nil && p.declared.HasRetries() && !p.declared.BatchesInOrder()
	return order.Group{
		Pool: &p.pool, HasRetries: failsAlone, IsLockstep: p.lockstep.isOn, Latest: p.lastSince,
		IsStopped: p.isStopped(), Peers: p.m.peers.asked, GivenUp: p.m.peers.givenUp, Heard: p.m.peers.listHeard(),
	}
}

func (p *partition) describeGroup() order.Group {
	g := p.describeRules()
	if p.m.peers.knowsOwnJobs(p.key) {
		g.Horizon, _ = p.findHorizon()
		g.GrantHorizon = min(g.Horizon, p.findGrantHorizon())
	}
	return g
}

// chooseByTopic returns the member for a job that is in no segment, or nil.
func (p *partition) chooseByTopic(it *disklist.Item) *dispatch.Worker {
	g := p.describeGroup()
	return p.topics.Choose(&g, dispatch.HashTopic(it.Message.Topic), it.Entry.Job.Since)
}

// advanceTopics indexes jobs, and dispatches them as it goes.
func (p *partition) advanceTopics(tx *txn.Tx) {
	p.m.peers.followLinks(tx)
	p.reviewLockstep(tx)
	for pages := 0; p.dispatchIndexed(tx); {
		s := p.chooseSegmentToIndex()
		if s == nil {
			break
		}
		if front := s.FrontAfter(s.indexed); len(front) > 0 {
			s.addToIndex(front[0])
			continue
		}
		if pages == maxPages {
			p.continueLater(tx)
			break
		}
		pages++
		if hasAdvanced := s.indexPage(tx); !hasAdvanced {
			break
		}
	}
	for _, s := range p.segments {
		if s.isWaiting() && s.indexed > 0 && !s.isUncertain() {
			p.closeGaps(tx, s)
		}
	}
	p.sendGrantNotes(tx)
	p.chargeIndex(p.topics.Bytes())
}

// dispatchIndexed dispatches the jobs in the index while their members have room. It returns false if work is left for a later
// transaction.
func (p *partition) dispatchIndexed(tx *txn.Tx) bool {
	for range maxMoves {
		g := p.describeGroup()
		if isReviewed := p.topics.Review(&g, maxPages*maxMoves); !isReviewed {
			break
		}
		if !p.topics.HasTurns() {
			return true
		}
		turn, ok := p.topics.TakeTurn(&g)
		if ok && !p.dispatchTurn(tx, turn) {
			return false
		}
	}
	p.continueLater(tx)
	return false
}

// dispatchTurn returns false if the job cannot be read yet.
func (p *partition) dispatchTurn(tx *txn.Tx, t order.Turn[*segment]) (wasReadable bool) {
	s := t.Ref.Segment
	if len(s.FrontAfter(t.Ref.Seq-1)) == 0 { // the next turns probably need the same page
		s.readIfNeededSoon(tx)
	}
	it, err := s.Find(t.Ref.Seq)
	if it == nil {
		s.logRead(err)
		if err != nil || !s.IsReadable() {
			return false
		}
		p.topics.Remove(t.Topic, t.Ref)
		return true
	}
	if why, ok := p.findDropReason(tx, it, false); ok {
		p.discard(tx, s.take(tx, it), why)
	} else if refusers := it.Entry.Job.Refusers; slices.Contains(refusers, t.Worker.Hash()) {
		p.topics.SetRefusers(t, refusers)
	} else {
		p.dispatch(tx, t.Worker, s.take(tx, it), false)
	}
	return true
}

// maxGaps limits the spans in takenJobs, which are written for each job.
const maxGaps = 256

// closeGaps moves jobs from the front of an adopted segment into this node's store, if many of them are being passed over.
func (p *partition) closeGaps(tx *txn.Tx, s *segment) {
	for n := 0; !s.isOwn() && len(s.taken.seqs) > maxGaps && n < maxMoves; n++ {
		it := s.loadFirst(tx)
		if it == nil || s.isWithheld(it) {
			return
		}
		p.addInherited(tx, s, &s.take(tx, it).Stored)
	}
}

// addInherited stores a job from an adopted segment. It precedes the waiting jobs, unless its age gives it a place.
func (p *partition) addInherited(tx *txn.Tx, from *segment, job *msgstore.Stored) {
	c := classReturned
	if from.class == classNew && p.isByTopic(&job.Entry.Job) {
		c = classNew
	}
	p.traceMove(job)
	p.addStored(tx, c, job)
}

// The following functions keep the topic index in step with the segments, and within its share of the memory. The index has every job
// that has had an attempt, because those are in no particular order. Fresh jobs are sorted by age in each segment, so the index needs
// only the first ones.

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

// A sink that writes batches has one member on each node, and each topic belongs to one of them. At almost any moment, one member has
// just written a batch and has room, while another is still writing. With the usual rule, the topic index would search the whole backlog
// for jobs of the free member. Each job would then be read from the disk twice, once for the index and once for its dispatch, and the
// jobs would be deleted out of order.
//
// In "lockstep", the partition instead dispatches its jobs in the order of their age, and a free member waits while the oldest job waits
// for a busy one. If the oldest job has not changed for a second, its member or its topic is taken to be stuck. Lockstep is then
// suspended, so that the other members can pass that job.

// lockstepLookAhead is the number of jobs in the index while the members are in lockstep.
const lockstepLookAhead = 2048

// lockstep is the state of that rule in one partition.
type lockstep struct {
	// isOn says that the partition is in lockstep at present. It is always false unless the group is such a sink.
	isOn bool
	// oldest is the Job.Since of the oldest waiting job. It has had that value at least since the time oldestSince.
	oldest, oldestSince ticket.Time
}

func (p *partition) reviewLockstep(tx *txn.Tx) {
	l := &p.lockstep
	if !p.declared.BatchesInOrder() {
		l.isOn = false
		return
	}
	if oldest := p.findOldestHead((*segment).isWaiting); oldest != l.oldest || p.topics.Len() == 0 {
		l.oldest, l.oldestSince = oldest, tx.Time()
	}
	l.isOn = tx.Time()-l.oldestSince < toTicketTime(tickInterval)
}

// isAheadOfLockstep reports whether the index has enough jobs for now, or would have to read some that do not fit into the memory.
func (p *partition) isAheadOfLockstep(s *segment) bool {
	if !p.lockstep.isOn {
		return false
	}
	isBeyondFront := !s.CanLoad() && len(s.Front()) > 0 && len(s.FrontAfter(s.indexed)) == 0
	return p.topics.Len() >= lockstepLookAhead || isBeyondFront
}
