package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file dispatches the jobs that the topic index selects. topicindex.go and dispatched.go fill the index, grants.go carries its
// notes, and peers.go says which nodes it has to ask.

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
