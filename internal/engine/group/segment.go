package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// segment is a list of waiting jobs. Only one process ever appends to it, so the name of the segment and a sequence number identify a job
// in the store and in its replica.
type segment struct {
	*disklist.List
	p     *partition
	class class
	// isExpendable: its dead letters use only the room that others leave; see unconfirmed.go.
	isExpendable bool
	// isOpen: new jobs of its class are appended to it.
	isOpen bool
	// isHeld: another node may have dispatched its jobs from the replica; see Manager.Hold.
	isHeld bool
	isIdle bool
	// isMoving: moveJobs has asked for its next jobs since the last tick, so they stay in memory.
	isMoving bool
	// gone has the sequence numbers of the jobs that were dispatched from a replica.
	gone ticket.Spans
	// swept is the sequence number up to which those jobs have been removed.
	swept uint64
	// isSweeping: the last call of sweepGone has left some.
	isSweeping bool
	// taken is set if the segment is in the replica of another node.
	taken *takenJobs
	// mayBeSplitBrain: that node may be dispatching the same jobs.
	mayBeSplitBrain bool
	// stopsTopics: a job with the policy by_topic is withheld for that reason, and younger ones must not overtake it.
	stopsTopics bool
	// resent is nil unless the jobs of the segment may be repeats; see resent.go. Its keys are their sequence numbers.
	resent map[uint64]queue.Attempt
	// indexed is the sequence number up to which its jobs are in the topic index, and indexedSince the time of the youngest of them.
	indexed      uint64
	indexedSince ticket.Time
	// lastSince is the time of the last job that this process has appended.
	lastSince ticket.Time
	// For classRetry: the run in its name, and the time at which its last job is due.
	run     ticket.Run
	lastDue ticket.Time
	// For delayed messages, which use run too: see wheel.go.
	bucket bucket
}

// class orders the segments. It is a part of their names.
type class byte

const (
	classReturned  class = '0'
	classNew       class = '1'
	classDead      class = '2'
	classRetry     class = '3'
	classDelayed   class = '4'
	classBlocked   class = '5'
	classHistory   class = '6'
	classUnchecked class = '7'
)

func classOf(segment message.SessionID) class { return class(segment.ClientID[len(prefixSegment)]) }

func (s *segment) isOwn() bool      { return s.taken == nil }
func (s *segment) isDead() bool     { return s.class == classDead }
func (s *segment) hasJobs() bool    { return s.isWaiting() || s.isRetrying() || s.isUnchecked() }
func (s *segment) isRetrying() bool { return s.class == classRetry }
func (s *segment) isWaiting() bool  { return s.class == classReturned || s.class == classNew }

// mustStay reports whether its jobs may not leave this node before another one has answered.
func (s *segment) mustStay() bool { return s.isHeld || s.resent != nil }

// isCounted reports whether the counters of the group have its entries as accepted and not yet ended.
func (s *segment) isCounted() bool { return s.hasJobs() || s.isHistory() }

// isLimited excludes the jobs of a node that is down, because they were accepted under that node's limits.
func (s *segment) isLimited() bool { return s.isOwn() && s.hasJobs() }

func (p *partition) addSegment(store disklist.Store, name message.SessionID, on msgstore.QueueInfo) *segment {
	on.Bytes += int64(on.Messages) * disklist.DecodedBytes // so that limits mean the same after a restart
	s := &segment{List: disklist.New(store, p.m.memory, name, on, p.schedule), p: p, class: classOf(name)}
	s.isExpendable = s.isDead() && strings.Contains(s.id(), expendableMark)
	if s.isDelayed() {
		s.bucket, s.run = parseBucket(s.id())
	}
	// advance may be looping over the former slice.
	p.segments = slices.SortedFunc(slices.Values(append(slices.Clip(p.segments), s)), func(a, b *segment) int {
		return strings.Compare(a.Name.ClientID, b.Name.ClientID)
	})
	return s
}

// add appends a job, and returns its segment. A dead letter, a message of a history, and a job that is unchecked or not due go to segments of their own classes
// instead of c.
func (p *partition) add(tx *txn.Tx, c class, it *disklist.Item) *segment {
	e := &it.Entry
	cluster := cmp.Or(e.To.Cluster, p.m.cfg.Cluster.ClusterID()) // see findDropReason
	*e = msgstore.Entry{Group: e.Group, Filter: e.Filter, Job: e.Job, To: msgstore.Address{Cluster: cluster}}
	e.Job.DispatchID = ticket.ID{}
	s := p.chooseSegment(tx, c, &e.Job)
	s.isIdle, s.lastSince = false, e.Job.Since
	if it.IsStored && s.CountStored() < s.Len() {
		s.SecureAll(tx)
	}
	if it.IsStored && s.Len() > 0 && !s.isNeededSoon() {
		s.Spill(tx, it)
	} else {
		s.Append(tx, it)
		if it.IsStored {
			tx.Answer(it.TakeDone())
		} else {
			p.startTimer()
		}
	}
	if s.hasAttempted() && s.indexed == it.Seq-1 && p.isByTopic(&e.Job) { // later jobs of the topic have to wait from now on
		p.useOrder()
		s.addToIndex(it)
	}
	p.schedule(tx)
	return s
}

func (p *partition) chooseSegment(tx *txn.Tx, c class, j *msgstore.Job) *segment {
	switch {
	case j.IsHistory:
		return p.openHistorySegment(tx, j.Since)
	case j.Death != nil:
		c = classDead
	case j.IsUnchecked && p.isByTopic(j):
		return p.openSortedSegment(tx, classUnchecked, j.Since)
	case j.IsUnchecked:
		c = classUnchecked
	case j.Due > tx.Time():
		return p.openRetrySegment(tx, j.Due, p.m.cfg.Txns.Run())
	case j.Due != 0:
		c, j.Due = classReturned, 0
	case c == classNew && p.isByTopic(j):
		return p.openSortedSegment(tx, c, j.Since)
	}
	return p.openSegment(tx, c, p.isExpendable(j))
}

// addStored appends a job that comes from a member or from another segment.
func (p *partition) addStored(tx *txn.Tx, c class, job *msgstore.Stored) {
	if isTally(&job.Entry) {
		p.receiveTally(tx, job)
		return
	}
	if job.Entry.Job.IsKeyPage() {
		p.receiveKeyPage(tx, job)
		return
	}
	if p.isDelayed() {
		p.m.wheel.store(tx, job, p.m.cfg.Txns.Run())
		return
	}
	p.add(tx, c, &disklist.Item{Stored: *job, IsStored: true})
}

func (p *partition) traceMove(job *msgstore.Stored) {
	if tracer := p.m.cfg.Tracer; tracer != nil {
		tracer.OnMoved(p.key.Name, job.Message)
	}
}

func (p *partition) openSegment(tx *txn.Tx, c class, isExpendable bool) *segment {
	for _, s := range p.segments {
		if s.isOpen && s.class == c && s.isExpendable == isExpendable {
			return s
		}
	}
	return p.addOpenSegment(tx, c, isExpendable)
}

func (p *partition) addOpenSegment(tx *txn.Tx, c class, isExpendable bool) *segment {
	id := tx.NewID()
	name := nameSegment(p.key, c, id)
	if isExpendable {
		name = nameExpendableSegment(p.key, id)
	} else if p.promise == promiseNone {
		name = nameTransientSegment(p.key, c, id)
	}
	s := p.addSegment(p.m.cfg.Store, name, msgstore.QueueInfo{})
	s.isOpen = true
	return s
}

// take removes a job from the segment.
func (s *segment) take(tx *txn.Tx, it *disklist.Item) *disklist.Item {
	s.remove(tx, it)
	if t := s.taken; t != nil {
		t.seqs.Add(ticket.Span{After: ticket.Time(it.Seq - 1), Until: ticket.Time(it.Seq)})
		t.save(tx, s.Name)
	}
	return it
}

func (s *segment) remove(tx *txn.Tx, it *disklist.Item) {
	s.removeFromIndex(it)
	s.Take(it)
	if s.isOwn() {
		s.Delete(tx, it)
	} else {
		s.Uncount(it)
	}
}

// sweepGone removes some of the jobs that were dispatched from a replica, and reports whether none is left. No job may be taken before.
func (s *segment) sweepGone(tx *txn.Tx) (isDone bool) {
	defer func() { s.isSweeping = !isDone }()
	for pages := 0; s.swept < uint64(s.gone.Latest()); pages++ {
		peek := s.PeekEntries
		if s.swept < s.indexed { // the index needs the topics
			peek = s.Peek
		}
		page, err := peek(s.swept, disklist.PageSize)
		switch {
		case err != nil:
			s.logRead(err)
			return false
		case pages == maxPages:
			s.p.continueLater(tx)
			return false
		case len(page) == 0: // later jobs are looked at when they are durable
			return true
		}
		for _, it := range page {
			s.swept = it.Seq
			if it.IsStored && s.gone.Has(ticket.Time(it.Seq)) {
				s.remove(tx, it)
			}
		}
	}
	return true
}

// secureIfOverdue stores the jobs that are only in memory, if the first one has waited too long.
func (s *segment) secureIfOverdue(tx *txn.Tx) {
	switch {
	case s.CountStored() == s.Len():
	case s.p.isDueForDisk(tx, s.Front()[0]):
		s.SecureAll(tx)
	default:
		s.p.startTimer()
	}
}

// dropIfUnused deletes a segment that has been empty since the previous call, and reports whether it did.
func (s *segment) dropIfUnused(tx *txn.Tx) bool {
	if !s.isIdle {
		s.isIdle = s.Len() == 0
		return false
	}
	if s.isOwn() {
		s.Drop(tx)
	}
	return true
}
