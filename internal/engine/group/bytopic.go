package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file keeps the topic index of a partition in step with its segments, and dispatches the jobs that the index selects.

func (p *partition) isByTopic(j *msgstore.Job) bool { return p.policyOf(j) == dispatch.ByTopic }

func (p *partition) describeGroup() order.Group {
	return order.Group{Pool: &p.pool, HasRetries: p.declared != nil && p.declared.HasRetries()}
}

func identify(msg *message.Message, j *msgstore.Job) order.Job {
	return order.Job{Since: j.Since, Origin: msg.ID.Origin}
}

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
	return dispatch.HashTopic(it.Message.Topic), order.Ref[*segment]{Job: identify(it.Message, &it.Entry.Job), Segment: s, Seq: it.Seq}
}

// addToIndex records the job that follows s.indexed.
func (s *segment) addToIndex(it *disklist.Item) {
	s.indexed = it.Seq
	if !s.isWithheld(it) {
		s.p.topics.Add(s.locate(it))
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
		s.indexed = 0
	}
	p.topics.RemoveAll()
}

// isBeingIndexed reports whether scanSegment is going to add attempted jobs of the segment to the index.
func (s *segment) isBeingIndexed() bool {
	if !s.hasAttempted() || s.isHeld || s.indexed == s.Last() || s.p.isLookAheadFull() {
		return false
	}
	if head := s.findHead(); head != nil {
		return s.p.isByTopic(&head.Entry.Job)
	}
	return s.HasUnread()
}

// chooseByTopic returns the member for a job that is in no segment, or nil.
func (p *partition) chooseByTopic(it *disklist.Item) *dispatch.Worker {
	if p.measure((*segment).isRetrying).count > 0 {
		return nil
	}
	return p.topics.Choose(p.describeGroup(), dispatch.HashTopic(it.Message.Topic), identify(it.Message, &it.Entry.Job))
}

// advanceByTopic is the rest of advanceSegment for this policy.
func (p *partition) advanceByTopic(tx *txn.Tx, s *segment, mayDispatch bool) bool {
	defer p.closeGaps(tx, s)
	return p.scanSegment(tx, s, mayDispatch) && mayDispatch
}

// scanSegment indexes the jobs of a segment, and reports whether it has reached the end. It dispatches fresh jobs as it goes, and stops
// when no member has room. All attempted jobs have to be known before any job is dispatched, because they come first.
func (p *partition) scanSegment(tx *txn.Tx, s *segment, mayDispatch bool) bool {
	for pages := 0; s.hasAttempted() || mayDispatch && p.pool.HasRoom(); {
		if p.isLookAheadFull() {
			return false
		}
		page := s.FrontAfter(s.indexed)
		if len(page) > 0 { // one at a time, so that a lone member gets its jobs in order
			page = page[:1]
		} else {
			pages++
			if pages > maxPages {
				p.continueLater(tx)
				return false
			}
			if s.isNeededSoon() && s.IsBelowItsPart() && s.readJobs(tx, disklist.PageSize) {
				continue
			}
			if s.IsFetching() {
				return false
			}
			var err error
			page, err = s.Peek(s.indexed, disklist.PageSize)
			if len(page) == 0 {
				s.logRead(err)
				return err == nil && s.finishScan()
			}
		}
		for _, it := range page {
			s.addToIndex(it)
		}
		if !s.hasAttempted() {
			mayDispatch = p.dispatchIndexed(tx)
		}
	}
	return false
}

func (s *segment) finishScan() bool {
	if !s.IsReadable() {
		return false
	}
	s.indexed = s.Last()
	return true
}

func (p *partition) isLookAheadFull() bool {
	if p.topics.Len() == 0 {
		return false
	}
	limit := p.m.cfg.Settings.GroupSettings().LookAhead
	return limit > 0 && p.topics.Len() >= limit
}

// dispatchIndexed dispatches the jobs in the index while their members have room. It returns false if work is left for a later
// transaction.
func (p *partition) dispatchIndexed(tx *txn.Tx) bool {
	for range maxMoves {
		if !p.reviewTopics(tx) {
			return false
		}
		if !p.topics.HasTurns() {
			return true
		}
		turn, ok := p.topics.TakeTurn(p.describeGroup())
		if ok && !p.dispatchTurn(tx, turn) {
			return false
		}
	}
	p.continueLater(tx)
	return false
}

// reviewTopics looks at the topics that have changed, and reports whether it has finished. It waits while attempted jobs are being
// indexed, because the index would take the missing ones for finished.
func (p *partition) reviewTopics(tx *txn.Tx) bool {
	p.sendTopicNotes(tx) // those for this node change claims
	if !p.topics.HasChanges() {
		return true
	}
	if slices.ContainsFunc(p.segments, (*segment).isBeingIndexed) {
		return false
	}
	p.topics.Review(p.describeGroup(), maxPages*maxMoves)
	p.sendTopicNotes(tx)
	if p.topics.HasChanges() {
		p.continueLater(tx)
		return false
	}
	return true
}

// dispatchTurn returns false if the job cannot be read yet.
func (p *partition) dispatchTurn(tx *txn.Tx, t order.Turn[*segment]) bool {
	s := t.Ref.Segment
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
		p.addStored(tx, classReturned, &s.take(tx, it).Stored)
	}
}
