package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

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
