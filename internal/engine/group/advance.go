package group

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// advance dispatches jobs while members have room, and ends those that no member will get. It runs at the end of each transaction that
// has scheduled the partition. Returned jobs go before new ones, and within a class the older segment goes first.
func (p *partition) advance(tx *txn.Tx) {
	defer func() { p.isDue, p.hasFreshRoster = false, false }()
	if !p.m.isRunning {
		p.keys.releasePublishers(tx, tx.Now())
		return
	}
	if p.isDelayed() {
		latch.Signal(p.m.wheel.changed)
		return
	}
	hasEntries := slices.ContainsFunc(p.segments, func(s *segment) bool { return s.Len() > 0 })
	if hasEntries || p.keys.segment != nil { // a round has to end even if its jobs are gone
		if !p.hasFreshRoster {
			p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
		}
		p.checkKeys(tx)
		// A job that is due joins a segment of classReturned, and these precede the new jobs.
		mayDispatch := p.advanceClass(tx, classRetry, !p.isPaused())
		mayDispatch = p.advanceClass(tx, classReturned, mayDispatch)
		p.advanceClass(tx, classNew, mayDispatch)
		p.advanceClass(tx, classDead, false)
		if p.hasHistory() {
			p.trimHistory(tx)
		}
	}
	if p.isOrdered {
		p.advanceTopics(tx)
	}
	if hasEntries {
		p.trimSegments(tx)
	}
}

// advanceClass advances the segments of one class. mayDispatch is false if the group is paused or an earlier job is still waiting, and
// jobs are then only dropped. The result is mayDispatch for the next class.
func (p *partition) advanceClass(tx *txn.Tx, c class, mayDispatch bool) (mayDispatchLater bool) {
	for _, s := range p.segments {
		switch {
		case s.class != c || s.Len() == 0 || s.resent != nil:
		case !s.sweepGone(tx):
			mayDispatch = false
		case s.isDead():
			p.trimDeadLetters(tx, s)
		case s.isHeld:
			mayDispatch = mayDispatch && p.m.hold.isLong
		case s.isRetrying():
			p.releaseDue(tx, s, s.isOwn() && p.hasEnded())
		default:
			mayDispatch = p.advanceSegment(tx, s, mayDispatch)
		}
	}
	return mayDispatch
}

// MayRepeat reports whether a job may be done twice, so that it need not wait for a node that may have done it. Only QoS 1 permits that.
// QoS 2 promises exactly one delivery, and QoS 0 at most one.
func MayRepeat(job *message.Message) bool { return job.QoS == 1 }

// isWithheld reports whether a job in an adopted segment has to stay there, because it must not arrive twice and its own node may still
// be dispatching it. Such a job counts as waiting until that node returns or is accounted for. If the job has an order to keep,
// isWithheld also sets stopsTopics.
func (s *segment) isWithheld(it *disklist.Item) bool {
	if !s.mayBeSplitBrain || MayRepeat(it.Message) {
		return false
	}
	hasOrder := it.Message.QoS == 2 && s.hasJobs() && s.p.isByTopic(&it.Entry.Job)
	s.stopsTopics = s.stopsTopics || hasOrder
	return true
}

// withhold removes a job from the front in memory if isWithheld says so, and reports whether it did. The job is not recorded as taken. It
// stays in the replica, and is found again when the stand-in becomes trusted and the segments are adopted again.
func (s *segment) withhold(it *disklist.Item) (wasWithheld bool) {
	if !s.isWithheld(it) {
		return false
	}
	s.Take(it)
	s.Release(it)
	return true
}

// maxPages limits the pages that one transaction reads from a segment.
const maxPages = 4

// findDropReason returns the reason why no member will get a waiting job. Its second result is false if the job can still be dispatched.
// hasEnded is the result of p.hasEnded for an own segment.
func (p *partition) findDropReason(tx *txn.Tx, it *disklist.Item, hasEnded bool) (why loss.Reason, isDropped bool) {
	switch j := &it.Entry.Job; {
	case it.Message.Expired(tx.Millis()) || p.isOverdue(tx, it):
		return loss.Expired, true
	case p.mustGiveWay(p.classifyJobs()):
		return loss.QueueFull, true
	case len(j.Refusers) > 0 && p.pool.HaveAllRefused(j.Refusers):
		if j.IsTooLarge {
			return loss.TooLarge, true
		}
		return loss.NotAuthorized, true
	}
	// After a wipe of the metadata, the members may still arrive with the nodes that have their sessions.
	return loss.NoMember, hasEnded && it.Entry.To.Cluster == p.m.cfg.Cluster.ClusterID()
}

// continueLater schedules the partition again when this transaction is durable. It divides long work among transactions, and keeps that
// work from running ahead of the disk.
func (p *partition) continueLater(tx *txn.Tx) {
	tx.Sync()
	tx.OnDurable(p.schedule)
}

// hasWaited reports whether a job was accepted at least d ago. It is also true if that time is in the future, as after the clock has been
// set back.
func hasWaited(tx *txn.Tx, it *disklist.Item, d time.Duration) bool {
	return tx.Time()-it.Entry.Job.Since >= ticket.Time(d.Microseconds())
}

// choose returns the member that gets a job now, or nil if the job has to wait.
func (p *partition) choose(tx *txn.Tx, it *disklist.Item) *dispatch.Worker {
	j := &it.Entry.Job
	if p.isByTopic(j) {
		return p.chooseByTopic(it)
	}
	return p.pool.Choose(dispatch.Request{
		Policy: p.policyOf(j), Refusers: j.Refusers, HasWaited: hasWaited(tx, it, localTime), Waiting: p.measure((*segment).isWaiting).count,
	})
}

// dispatch moves a job to a member. The job is in no segment any more. isOwned is Arrival.IsOwned.
//
// A job that was stored has to stay on some disk until it ends. Where that is depends on the member:
//
//   - The queue of a durable member stores the job. On this node, the job enters that queue directly. For another node, it waits in the
//     outbox of the member's session until that queue has it on disk.
//   - A clean member has no disk. The job therefore stays in this node's outbox for the groups of the member's node, until that node
//     settles it. Only an unstored job for a member on this node can skip that outbox.
func (p *partition) dispatch(tx *txn.Tx, w *dispatch.Worker, it *disklist.Item, isOwned bool) {
	m, e := p.m, new(it.Entry)
	e.QoS, e.SubscriptionIDs = w.QoS, w.SubscriptionIDs
	e.Retain = it.Message.Retain && w.RetainAsPublished
	e.Job.DispatchID, e.To = tx.NewID(), msgstore.Address{ClientID: w.ClientID, Selector: msgstore.SelectByStamp(w.Stamp)}
	p.pool.RecordDispatch(w, e.Job.DispatchID)
	e.Job.LeavesRoom = w.HasRoom()
	e.Job.Request = 0 // it applied to the previous attempt
	isKept := p.isKeptByMember(w, it.Message)
	target := p.targetOf(w, isKept)
	m.cfg.Cluster.CountDispatch(w.Node)
	m.cfg.Queues.CountJobOut()
	if p.isOrdered && p.isByTopic(&e.Job) {
		m.peers.countYields()
	}
	if m.cfg.Tracer != nil {
		m.cfg.Tracer.OnDispatched(w.Member, it.Message)
	}
	if w.Node == m.cfg.Self && p.mayBypassOutbox(tx, target, it, isKept) {
		var d queue.Delivery
		d.SetEntry(it.Message, e)
		d.Clean, d.Owned = !w.IsDurable, isOwned
		if err := p.enqueueLocally(tx, w, &d); err == nil {
			tx.Answer(it.TakeDone())
			return
		}
	}
	e.To.Cluster = m.cfg.Cluster.ClusterID()
	if isKept {
		p.tieCountToJob(tx, it, &e.Job)
	} else {
		e.To.Selector = msgstore.SelectByRun(w.Run)
	}
	if it.IsStored {
		tx.Answer(it.TakeDone())
	}
	offered := &disklist.Item{Stored: msgstore.Stored{Message: it.Message, Entry: *e}, IsStored: it.IsStored, Done: it.TakeDone()}
	m.cfg.Outboxes.Add(tx, target, offered, 1)
}

// isKeptByMember reports whether the queue of a member stores a job. No queue stores QoS 0, so the dispatcher keeps such a job as it
// does for a clean member.
func (p *partition) isKeptByMember(w *dispatch.Worker, job *message.Message) bool {
	if !w.IsDurable || w.QoS == 0 {
		return false
	}
	return job.QoS > 0 || p.m.cfg.Settings.QueueOptions().UpgradeQoS
}

// mayBypassOutbox reports whether a job may go straight into the queue of a member on this node. It must not overtake the jobs in the
// outbox, and a stored job needs the outbox to stay on disk, unless the member keeps it.
func (p *partition) mayBypassOutbox(tx *txn.Tx, target outbox.Target, it *disklist.Item, isKept bool) bool {
	if isKept {
		return !p.m.cfg.Outboxes.Has(tx, target)
	}
	return !it.IsStored && !p.m.cfg.Outboxes.HasUnanswered(tx, target)
}

func (p *partition) sessionOf(w *dispatch.Worker) message.SessionID {
	return message.SessionID{Mountpoint: p.key.Mountpoint, ClientID: w.ClientID}
}

// targetOf returns the outbox for the jobs of a member. isKept is the result of isKeptByMember.
func (p *partition) targetOf(w *dispatch.Worker, isKept bool) outbox.Target {
	if isKept {
		return outbox.Target{Kind: outbox.ToSession, Session: p.sessionOf(w)}
	}
	return outbox.Target{Kind: outbox.ToGroups, Node: w.Node}
}

// pass is the state of one call of advanceSegment, which walks through the front of a segment with waiting jobs.
type pass struct {
	p *partition
	s *segment
	// mayDispatch is false if the group is paused, or a job in an earlier segment has to leave first. Jobs are dropped even then.
	mayDispatch bool
	// hasEnded says that the segment is an own one of a group that has ended, so its jobs are discarded.
	hasEnded bool
	// length is that of the segment before the pass.
	length int
	// skipped counts the first jobs of the front, which wait for a member that has not refused them.
	skipped int
	// read counts the jobs that this pass has read from the disk. At maxMoves it continues in another transaction.
	read int
}

// passState is the result of one step of a pass.
type passState byte

const (
	// passContinues: the next job can be looked at.
	passContinues passState = iota
	// passAtEnd: the segment has no further job.
	passAtEnd
	// passBlocked: the next job has to wait, and all later ones wait behind it.
	passBlocked
	// passByTopic: the next job has the policy by_topic, so the topic index selects the jobs.
	passByTopic
)

// advanceSegment drops and dispatches jobs in their order, until one has to wait. It reports whether the jobs of later segments may be
// dispatched.
func (p *partition) advanceSegment(tx *txn.Tx, s *segment, mayDispatch bool) (mayDispatchLater bool) {
	v := pass{p: p, s: s, mayDispatch: mayDispatch, hasEnded: s.isOwn() && p.hasEnded(), length: s.Len()}
	state := passContinues
	for state == passContinues && v.skipped < lookAhead {
		if front := s.Front(); v.skipped < len(front) {
			state = v.visitJob(tx, front[v.skipped])
		} else {
			state = v.readMore(tx)
		}
	}
	if state == passByTopic {
		p.useOrder()
		return mayDispatch
	}
	return state == passAtEnd && mayDispatch
}

func (v *pass) visitJob(tx *txn.Tx, it *disklist.Item) passState {
	if wasRemoved := v.removeIfUndeliverable(tx, it); wasRemoved {
		return passContinues
	}
	p, j := v.p, &it.Entry.Job
	if p.isByTopic(j) {
		return passByTopic
	}
	if !v.mayDispatch || !p.pool.HasRoom() {
		return passBlocked
	}
	if w := p.choose(tx, it); w != nil {
		p.dispatch(tx, w, v.s.take(tx, it), false)
		return passContinues
	}
	// Some member has room, but the policy or the job's refusers exclude it.
	if !hasWaited(tx, it, localTime) {
		p.startTimer() // prefer_local admits the other nodes after that time
	}
	if len(j.Refusers) == 0 { // the policy applies to the later jobs too
		return passBlocked
	}
	v.skipped++
	return passContinues
}

// removeIfUndeliverable takes a job from the front if no member will get it from this node, and reports whether it did.
func (v *pass) removeIfUndeliverable(tx *txn.Tx, it *disklist.Item) bool {
	p, s := v.p, v.s
	if s.withhold(it) {
		return true
	}
	why, isDropped := p.findDropReason(tx, it, v.hasEnded)
	if s.isOwn() && p.displace(it) {
		why, isDropped = loss.QueueFull, true
	}
	if isDropped {
		p.discard(tx, s.take(tx, it), why)
	}
	return isDropped
}

// readMore extends the front. A segment whose first job cannot leave is not read, so that it takes no memory.
func (v *pass) readMore(tx *txn.Tx) passState {
	if !v.s.HasUnread() {
		return passAtEnd
	}
	if v.skipped > 0 {
		return v.readJobs(tx, disklist.PageSize)
	}
	switch head := v.s.findHead(); {
	case head == nil: // it is not durable yet
		return passBlocked
	case v.mayLeave(tx, head):
		return v.readJobs(tx, disklist.PageSize)
	case v.s.HidesExpiry() && v.s.Len() < v.length: // jobs have just left, so more may have expired
		return v.readJobs(tx, disklist.PageSize)
	case v.s.HidesExpiry(): // only the message itself has its expiry
		return v.readJobs(tx, 1)
	case v.p.isByTopic(&head.Entry.Job):
		return passByTopic
	}
	return passBlocked
}

// mayLeave reports whether the first job may be dropped or dispatched now. With by_topic, advanceTopics reads the jobs to dispatch.
func (v *pass) mayLeave(tx *txn.Tx, head *disklist.Item) bool {
	p := v.p
	_, isDropped := p.findDropReason(tx, head, v.hasEnded)
	mayBeDisplaced := v.s.isOwn() && p.displaced != amount{}
	mayBeDispatched := v.mayDispatch && p.pool.HasRoom() && !p.isByTopic(&head.Entry.Job)
	return isDropped || mayBeDisplaced || mayBeDispatched
}

func (v *pass) readJobs(tx *txn.Tx, limit int) passState {
	if v.read >= maxMoves {
		v.p.continueLater(tx)
		return passBlocked
	}
	if hasRead := v.s.readJobs(tx, limit); !hasRead {
		return passBlocked
	}
	v.read += len(v.s.Front()) - v.skipped
	return passContinues
}
