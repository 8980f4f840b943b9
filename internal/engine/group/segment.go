package group

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// segment is one list of jobs in a partition. It is a queue in the message store, of which only the front is in memory.
//
// Only one process ever appends to a segment, and the next process of the node opens new ones. A sequence number is therefore never used
// twice, and the name of the segment together with that number identifies a job, both in the store and in its replica. Takeovers depend
// on this: the holder can report "jobs 1 to 40 of this segment", and the node that returns deletes exactly those.
//
// A segment is "own" if it is in this node's store. It is "adopted" if it is in the replica of a node that is down.
type segment struct {
	*disklist.List
	p     *partition
	class class
	// isExpendable says that the segment has dead letters that may use only the room that the other dead letters leave.
	isExpendable bool
	// isOpen says that this process may append new jobs of the class to the segment. It is false for the segments of earlier processes, for
	// adopted ones, and for those that a hold has stopped.
	isOpen bool
	// isHeld says that another node may have dispatched these jobs from the replica, and has not reported yet. No job of a held segment is
	// dispatched or moved; see Manager.Hold. Only an own segment can be held.
	isHeld bool
	// isIdle says that the segment has been empty since the last tick. The next tick deletes it, so whoever appends a job must clear the
	// flag.
	isIdle bool
	// isMoving: moveJobs has asked for its next jobs since the last tick, so they stay in memory.
	isMoving bool
	// gone has the sequence numbers of jobs that the list may still contain, although the holder of the replica has taken them. They must not
	// be dispatched again. In an own segment, the numbers come from the holder's report. In an adopted one, they come from an earlier
	// takeover on this node.
	gone ticket.Spans
	// swept is the sequence number up to which sweepGone has removed those jobs. Whoever adds to gone sets it back to 0.
	swept uint64
	// isSweeping says that the last call of sweepGone has not finished.
	isSweeping bool
	// taken is nil for an own segment. For an adopted one, it records the jobs that this node has taken, and is the entry in Manager.taken.
	taken *takenJobs
	// mayBeSplitBrain says that the node of an adopted segment may still be running behind a network cut, and dispatching the same jobs. Only
	// the jobs that may repeat are dispatched then; see isWithheld.
	mayBeSplitBrain bool
	// stopsTopics says that a QoS 2 job with the policy by_topic has been withheld for that reason. Younger jobs must not overtake it, so the
	// topic index stops.
	stopsTopics bool
	// resent is nil except in a segment whose jobs another node may have accepted too; see addResent. It has the PUBLISH of each job, by the
	// job's sequence number.
	resent map[uint64]queue.Attempt
	// indexed is the sequence number up to which the jobs are in the topic index, and indexedSince is the Job.Since of the youngest of them.
	// resetIndex sets both to 0.
	indexed      uint64
	indexedSince ticket.Time
	// lastSince is the time of the last job that this process has appended.
	lastSince ticket.Time
	// run is the run in the name of a segment of retries, resent jobs or delayed messages. In classRetry, lastDue is the time at which the
	// last job is due. A job that is due earlier must go to another segment.
	run     ticket.Run
	lastDue ticket.Time
	// bucket is the span of time that a segment of delayed messages covers.
	bucket bucket
}

// class says what kind of entries a segment has. It is a part of the segment's name in the store, so the values must never change.
type class byte

const (
	// classReturned has jobs that have come back from a member, or whose retry is due. They are dispatched before new jobs.
	classReturned class = '0'
	// classNew has jobs that wait for their first attempt.
	classNew class = '1'
	// classDead has dead letters.
	classDead class = '2'
	// classRetry has jobs that have failed, and wait for the time of their next attempt.
	classRetry class = '3'
	// classDelayed has delayed messages that wait for their due time.
	classDelayed class = '4'
	// classBlocked has delayed messages that are due, but that a destination has refused.
	classBlocked class = '5'
	// classHistory has the messages of a history, which are never dispatched.
	classHistory class = '6'
	// classUnchecked has jobs whose keys have not been checked for repeats yet.
	classUnchecked class = '7'
)

func classOf(segment message.SessionID) class { return class(segment.ClientID[len(prefixSegment)]) }

func (s *segment) isOwn() bool      { return s.taken == nil }
func (s *segment) isDead() bool     { return s.class == classDead }
func (s *segment) hasJobs() bool    { return s.isWaiting() || s.isRetrying() || s.isUnchecked() }
func (s *segment) isRetrying() bool { return s.class == classRetry }
func (s *segment) isWaiting() bool  { return s.class == classReturned || s.class == classNew }

// mustStay reports whether the jobs of the segment may be neither dispatched nor moved until another node has answered.
func (s *segment) mustStay() bool { return s.isHeld || s.resent != nil }

// isCounted reports whether the counters of the group have its entries as accepted and not yet ended.
func (s *segment) isCounted() bool { return s.hasJobs() || s.isHistory() }

// isLimited reports whether the jobs of the segment count against the limits of the group. Adopted jobs do not, because they were
// accepted under the limits of their own node.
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

// add appends a job to a segment of class c, and returns that segment. A dead letter, a message of a history, an unchecked job and a job
// that is not due yet go to segments of their own classes instead.
//
// If it.IsStored is set, the job is written in this transaction, together with all jobs before it in the segment. Otherwise it waits in
// memory, and its publisher gets the answer only when the job has been stored or has reached a member.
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

// take removes a job from the segment. An own job is deleted from the store. An adopted job stays in the replica, so this node records in
// its own store that it has taken the job. That record is in the same batch as the job's next place, so a crash keeps both or neither.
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

// sweepGone removes the jobs in s.gone from the list, a few pages in each transaction, and reports whether it has finished. Until then
// the caller must not take a job from the segment, because the holder may have dispatched that job already.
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
func (s *segment) dropIfUnused(tx *txn.Tx) (isDropped bool) {
	if !s.isIdle {
		s.isIdle = s.Len() == 0
		return false
	}
	if s.isOwn() {
		s.Drop(tx)
	}
	return true
}

// The remaining functions decide when the jobs of a segment are in memory. All segments of a node share one limit; see disklist.Memory. A
// segment is read only when its first job is about to leave it. findHead can tell that without reading the payload.

// maxReadBytes limits what all segments together read before they wait for a batch. A job that is dispatched, moved or buried is written
// again, and stays in memory until then.
const maxReadBytes = maxPages * msgstore.PageBytes

// mayRead reports whether a segment may be read now. If not, the partition is scheduled when it may.
func (p *partition) mayRead(tx *txn.Tx) bool {
	if p.m.readBytes < maxReadBytes {
		return true
	}
	tx.OnDurable(func(*txn.Tx) { p.m.readBytes = 0 })
	p.continueLater(tx)
	return false
}

// readJobs reports whether jobs have entered the front. If they do so later, the partition is scheduled.
func (s *segment) readJobs(tx *txn.Tx, limit int) bool {
	if !s.CanLoad() || !s.p.mayRead(tx) {
		return false
	}
	before := s.ChargedBytes()
	hasRead, err := s.LoadAtMost(limit)
	s.logRead(err)
	s.p.m.readBytes += s.ChargedBytes() - before
	return hasRead
}

func (s *segment) logRead(err error) { s.p.logRead(err) }

func (p *partition) logRead(err error) {
	if err != nil && !errors.Is(err, msgstore.ErrUnavailable) && !errors.Is(err, msgstore.ErrClosed) {
		p.m.cfg.Logger.Warn("could not read the messages of a shared subscription; retrying", "group", p.key.String(), "error", err)
	}
}

// loadFirst returns the first job, or nil if there is none or it cannot be read yet.
func (s *segment) loadFirst(tx *txn.Tx) *disklist.Item {
	if len(s.Front()) == 0 && !s.readJobs(tx, disklist.PageSize) {
		return nil
	}
	return s.Front()[0]
}

// findHead is loadFirst for a caller that does not take the job, and needs only its entry.
func (s *segment) findHead() *disklist.Item {
	head, err := s.Head()
	s.logRead(err)
	return head
}

// isNeededSoon reports whether some member may ask for the jobs of the segment at any moment.
func (s *segment) isNeededSoon() bool {
	if s.isUnchecked() {
		return !s.isHeld && !s.p.keys.isStalled
	}
	return s.isWaiting() && !s.mustStay() && s.p.pool.Online > 0 && !s.p.isPaused()
}

// trimSegments gives back what the segments have beyond their part of the memory.
func (p *partition) trimSegments(tx *txn.Tx) {
	for _, s := range p.segments {
		if !s.isMoving {
			s.Trim(tx)
		}
	}
}

// unloadIdleSegments is called by tick. A segment from which jobs are dropped or become due one by one is thus not read again for each.
func (p *partition) unloadIdleSegments() {
	for _, s := range p.segments {
		if !s.isNeededSoon() && !s.isMoving {
			s.Unload()
		}
		s.isMoving = false
	}
}
