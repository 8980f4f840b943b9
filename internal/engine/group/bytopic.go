package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// With the policy by_topic, a job waits while an earlier job of its topic is with another member, or waits for another attempt. In a
// group with retries it waits for its own member too, because the earlier job may still fail. The partition passes over such jobs.

func (p *partition) isByTopic(j *msgstore.Job) bool { return p.policyOf(j) == lending.ByTopic }

// isBlocked reports whether a job has to wait before it goes to a member.
func (p *partition) isBlocked(f *flow, since ticket.Time, b *lending.Borrower) bool {
	isStrict := p.declared != nil && p.declared.HasRetries()
	isHere := b.Node == p.m.cfg.Self
	return slices.ContainsFunc(f.held, func(h heldJob) bool {
		return h.since < since && (isStrict || !isHere || h.member != b.Hash())
	}) || slices.ContainsFunc(f.claims, func(c *claim) bool {
		return c.first < since && (isStrict || c.borrower != b)
	})
}

// chooseByTopic returns the member for a job that is in no lane, or nil.
func (p *partition) chooseByTopic(it *disklist.Item) *lending.Borrower {
	topic := lending.HashTopic(it.Message.Topic)
	b := p.pool.FindByTopic(topic, nil)
	if b == nil || !b.HasRoom() || p.measure((*lane).isRetrying).count > 0 {
		return nil
	}
	if f := p.topics.flows[topic]; f != nil && p.isBlocked(f, it.Entry.Job.Since, b) {
		return nil
	}
	return b
}

// findReceiver returns the member for the first job of a topic, even if it has no room. It returns nil if the job has to wait for
// something else.
func (p *partition) findReceiver(f *flow) *lending.Borrower {
	ref, ok := f.first()
	if !ok || ref.lane.isRetrying() {
		return nil
	}
	b := p.pool.FindByTopic(f.topic, f.refusers)
	if b == nil && p.pool.HaveAllRefused(f.refusers) { // lendFirst drops the job in this member's turn
		b = p.pool.FindByTopic(f.topic, nil)
	}
	if b == nil || p.isBlocked(f, ref.since, b) {
		return nil
	}
	return b
}

// advanceByTopic is the rest of advanceLane for this policy.
func (p *partition) advanceByTopic(tx *txn.Tx, l *lane, mayLend bool) bool {
	defer p.closeGaps(tx, l)
	return p.scanLane(tx, l, mayLend) && mayLend
}

// scanLane indexes the jobs of a lane, and reports whether it has reached the end. It lends fresh jobs as it goes, and stops when no
// member has room. All attempted jobs have to be known before any job is lent, because they come first.
func (p *partition) scanLane(tx *txn.Tx, l *lane, mayLend bool) bool {
	for pages := 0; l.hasAttempted() || mayLend && p.pool.HasRoom(); {
		if p.isLookAheadFull() {
			return false
		}
		page := l.FrontAfter(l.indexed)
		if len(page) > 0 { // one at a time, so that a lone member gets its jobs in order
			page = page[:1]
		} else {
			if pages++; pages > maxPages {
				p.continueLater(tx)
				return false
			}
			if l.isNeededSoon() && l.IsBelowItsPart() && l.readJobs(tx, disklist.PageSize) {
				continue
			}
			if l.IsFetching() {
				return false
			}
			var err error
			if page, err = l.Peek(l.indexed, disklist.PageSize); len(page) == 0 {
				l.logRead(err)
				return err == nil && l.finishScan()
			}
		}
		for _, it := range page {
			if l.isWithheld(it) {
				l.indexed = it.Seq
			} else {
				p.topics.add(l, it)
			}
		}
		if !l.hasAttempted() {
			mayLend = p.lendIndexed(tx)
		}
	}
	return false
}

func (l *lane) finishScan() bool {
	if !l.IsReadable() {
		return false
	}
	l.indexed = l.Last()
	return true
}

func (p *partition) isLookAheadFull() bool {
	if p.topics.size == 0 {
		return false
	}
	limit := p.m.cfg.Settings().LookAhead
	return limit > 0 && p.topics.size >= limit
}

// lendIndexed lends the jobs in the index while their members have room. The topics of a member take turns. It returns false if
// work is left for a later transaction.
func (p *partition) lendIndexed(tx *txn.Tx) bool {
	x := &p.topics
	for range maxMoves {
		if !p.reviewFlows(tx) {
			return false
		}
		if x.woken.Len() == 0 {
			return true
		}
		b := x.woken.Front()
		line := x.lines[b]
		if line.Len() == 0 || !b.HasRoom() {
			x.woken.PopFront()
			continue
		}
		f := line.PopFront()
		f.isInLine = false
		x.markChanged(f)
		if p.findReceiver(f) == b && !p.lendFirst(tx, f, b) {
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
		p.answerCreditors(tx, f)
		if !f.isInLine {
			if b := p.findReceiver(f); b != nil {
				x.lineUp(f, b)
			}
		}
		x.deleteIfUnused(f)
	}
	return true
}

// lendFirst returns false if the first job of a topic cannot be read yet.
func (p *partition) lendFirst(tx *txn.Tx, f *flow, b *lending.Borrower) bool {
	ref, _ := f.first()
	l := ref.lane
	it, err := l.Find(ref.seq)
	if it == nil {
		l.logRead(err)
		if err != nil || !l.IsReadable() {
			return false
		}
		p.topics.removeRef(f, ref)
		return true
	}
	if why, ok := p.findDropReason(tx, it, false); ok {
		p.discard(tx, l.take(tx, it), why)
	} else if refusers := it.Entry.Job.Refusers; slices.Contains(refusers, b.Hash()) {
		f.refusers = refusers
	} else {
		p.lend(tx, b, l.take(tx, it), origin{wasAttempted: l.hasAttempted()})
	}
	return true
}

// maxGaps limits the spans in takenJobs, which are written for each job.
const maxGaps = 256

// closeGaps moves jobs from the front of an adopted lane into this node's store, if many of them are being passed over.
func (p *partition) closeGaps(tx *txn.Tx, l *lane) {
	for n := 0; !l.isOwn() && len(l.taken.seqs) > maxGaps && n < maxMoves; n++ {
		it := l.loadFirst(tx)
		if it == nil || l.isWithheld(it) {
			return
		}
		p.addStored(tx, classReturned, &l.take(tx, it).Stored)
	}
}
