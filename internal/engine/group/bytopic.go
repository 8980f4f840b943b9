package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// With the policy by_topic, a job waits while an earlier job of its topic is with another member, or waits for another attempt. In a
// group with retries it waits for its own member too, because the earlier job may still fail. The partition passes over such jobs.

func (p *partition) isByTopic(j *msgstore.Job) bool { return p.policyOf(j) == dispatch.ByTopic }

// isBlocked reports whether a job has to wait before it goes to a member.
func (p *partition) isBlocked(f *flow, since ticket.Time, w *dispatch.Worker) bool {
	isStrict := p.declared != nil && p.declared.HasRetries()
	isHere := w.Node == p.m.cfg.Self
	return slices.ContainsFunc(f.inFlight, func(job inFlightJob) bool {
		isWithSameMember := isHere && job.member == w.Hash()
		return job.since < since && (isStrict || !isWithSameMember)
	}) || slices.ContainsFunc(f.claims, func(c *claim) bool {
		return c.first < since && (isStrict || c.worker != w)
	})
}

// chooseByTopic returns the member for a job that is in no segment, or nil.
func (p *partition) chooseByTopic(it *disklist.Item) *dispatch.Worker {
	topic := dispatch.HashTopic(it.Message.Topic)
	w := p.pool.FindByTopic(topic, nil)
	if w == nil || !w.HasRoom() || p.measure((*segment).isRetrying).count > 0 {
		return nil
	}
	if f := p.topics.flows[topic]; f != nil && p.isBlocked(f, it.Entry.Job.Since, w) {
		return nil
	}
	return w
}

// findReceiver returns the member for the first job of a topic, even if it has no room. It returns nil if the job has to wait for
// something else.
func (p *partition) findReceiver(f *flow) *dispatch.Worker {
	ref, ok := f.first()
	if !ok || ref.segment.isRetrying() {
		return nil
	}
	w := p.pool.FindByTopic(f.topic, f.refusers)
	if w == nil && p.pool.HaveAllRefused(f.refusers) { // dispatchFirst drops the job in this member's turn
		w = p.pool.FindByTopic(f.topic, nil)
	}
	if w == nil || p.isBlocked(f, ref.since, w) {
		return nil
	}
	return w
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
			if s.isWithheld(it) {
				s.indexed = it.Seq
			} else {
				p.topics.add(s, it)
			}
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
	if p.topics.size == 0 {
		return false
	}
	limit := p.m.cfg.Settings.GroupSettings().LookAhead
	return limit > 0 && p.topics.size >= limit
}

// dispatchIndexed dispatches the jobs in the index while their members have room. The topics of a member take turns. It returns false if
// work is left for a later transaction.
func (p *partition) dispatchIndexed(tx *txn.Tx) bool {
	x := &p.topics
	for range maxMoves {
		if !p.reviewFlows(tx) {
			return false
		}
		if x.woken.Len() == 0 {
			return true
		}
		w := x.woken.Front()
		line := x.lines[w]
		if line.Len() == 0 || !w.HasRoom() {
			x.woken.PopFront()
			continue
		}
		f := line.PopFront()
		f.isInLine = false
		x.markChanged(f)
		if p.findReceiver(f) == w && !p.dispatchFirst(tx, f, w) {
			return false
		}
	}
	p.continueLater(tx)
	return false
}

// reviewFlows lines up the flows that have changed, and reports whether it has finished.
func (p *partition) reviewFlows(tx *txn.Tx) bool {
	x := &p.topics
	for n := 0; x.changed.Len() > 0; n++ {
		if n == maxPages*maxMoves {
			p.continueLater(tx)
			return false
		}
		f := x.changed.PopFront()
		f.isChanged = false
		p.answerClaimants(tx, f)
		if !f.isInLine {
			if w := p.findReceiver(f); w != nil {
				x.lineUp(f, w)
			}
		}
		x.deleteIfUnused(f)
	}
	return true
}

// dispatchFirst returns false if the first job of a topic cannot be read yet.
func (p *partition) dispatchFirst(tx *txn.Tx, f *flow, w *dispatch.Worker) bool {
	ref, _ := f.first()
	s := ref.segment
	it, err := s.Find(ref.seq)
	if it == nil {
		s.logRead(err)
		if err != nil || !s.IsReadable() {
			return false
		}
		p.topics.removeRef(f, ref)
		return true
	}
	if why, ok := p.findDropReason(tx, it, false); ok {
		p.discard(tx, s.take(tx, it), why)
	} else if refusers := it.Entry.Job.Refusers; slices.Contains(refusers, w.Hash()) {
		f.refusers = refusers
	} else {
		p.dispatch(tx, w, s.take(tx, it), origin{wasAttempted: s.hasAttempted()})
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
