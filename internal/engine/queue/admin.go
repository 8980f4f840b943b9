package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ErrMoving says that the queue is being handed over to or from another node.
var ErrMoving = errors.New("the session is moving between nodes")

// Purge deletes the waiting messages of a session and returns their number. It keeps
// messages in flight, which the client may have and will acknowledge, and messages that
// arrive after the call.
func (m *Manager) Purge(ctx context.Context, id message.SessionID) (int, error) {
	return m.PurgeMarked(ctx, id, nil)
}

// PurgeMarked is Purge for the messages that a mark covers, or for all if it is nil.
func (m *Manager) PurgeMarked(ctx context.Context, id message.SessionID, mark *Mark) (int, error) {
	q := m.Get(id)
	if q == nil {
		return 0, ErrNoSession
	}
	deleted := 0
	for _, q := range q.queues() {
		n, err := q.purgeMessages(ctx, mark)
		deleted += n
		if err != nil {
			return deleted, fmt.Errorf("could not purge the queue of session %s: %w", id, err)
		}
	}
	return deleted, nil
}

func (q *Queue) purgeMessages(ctx context.Context, mark *Mark) (deleted int, err error) {
	drop := func(e *entry) bool {
		if e.state >= entrySent || !q.m.isMarked(mark, q.findPosition(e)) {
			return false
		}
		deleted++
		q.reportDrop(loss.Purged, e.msg)
		q.finishJob(e, fate.Deleted)
		return true
	}
	q.commit(func(*txn.Tx) {
		q.takeUnstored(drop)
		q.backlog.onDisk += q.backlog.surplus.count // surplus messages are purged with all others
		q.backlog.surplus = surplus{}
	})
	if q.stored {
		err = q.takeRange(ctx, 0, math.MaxUint64, drop)
	}
	return deleted, err
}

// takeRange calls takeStored for the sequence numbers from first up to, but not including, end. The error is ErrMoving if the
// session has another owner.
func (q *Queue) takeRange(ctx context.Context, first, end uint64, take func(*entry) bool) error {
	defer q.wakeConsumer()
	err := q.changePages(ctx, first, end, func(page []Stored) error {
		if q.hasMoved() {
			return ErrMoving
		}
		q.takeStored(page, take)
		return nil
	})
	if errors.Is(err, ErrClosed) {
		return ErrMoving
	}
	return err
}

// hasMoved reports whether another node owns the session, even if it has not begun to fetch the queue.
func (q *Queue) hasMoved() bool { return q.m.cfg.Cluster.HasMoved(q.id) }

// findPosition returns 0 for a message that is only in memory and has never been listed. The caller has locked q.mu.
func (q *Queue) findPosition(e *entry) uint64 {
	return cmp.Or(e.seq, q.positions[unstoredID{e, e.msg.ID}])
}

// Mark separates the messages that a queue had at one moment from later ones. It has the first position that is not covered, for each of
// the two kinds of positions. A message that gets a new position, because it is written to disk or moves, may count as a later one.
type Mark struct {
	// Stored applies on every node, because all stores give a message the same sequence number.
	Stored uint64
	// Unstored applies only in the process Run.
	Unstored uint64
	Run      ticket.Run
}

// TakeMark returns a mark that covers the present messages of a session.
func (m *Manager) TakeMark(id message.SessionID) (mark Mark, err error) {
	queues := m.queuesOf(id)
	if len(queues) == 0 {
		return mark, ErrNoSession
	}
	for _, q := range queues {
		q.listUnstored() // gives them their positions
		q.lock()
		err = cmp.Or(err, q.loadExtent())
		mark.Stored = max(mark.Stored, q.ledger.endSeq())
		q.mu.Unlock()
	}
	mark.Unstored, mark.Run = memoryBase+m.lastPosition.Load(), m.cfg.Txns.Run()
	return mark, err
}

func (m *Manager) isMarked(mark *Mark, position uint64) bool {
	switch {
	case mark == nil:
		return true
	case position >= memoryBase:
		return mark.Run == m.cfg.Txns.Run() && position < mark.Unstored
	}
	return position != 0 && position < mark.Stored
}

// CountLater counts the messages of a session that a mark does not cover.
func (m *Manager) CountLater(id message.SessionID, mark Mark) (waiting, inFlight int, err error) {
	count := func(w WaitingMessage) bool {
		switch {
		case m.isMarked(&mark, w.Position):
		case w.InFlight:
			inFlight++
		default:
			waiting++
		}
		return true
	}
	err = m.Messages(id, mark.Stored, msgstore.Inspection{}, count)
	for i, q := range m.queuesOf(id) {
		if i > 0 { // Messages omits the queues of further connections
			for _, w := range q.listUnstored() {
				count(w)
			}
		}
	}
	return waiting, inFlight, err
}

// GiveUp removes the message at a position that Messages has listed, even if it is in flight, and returns 1 if there was one.
func (m *Manager) GiveUp(ctx context.Context, id message.SessionID, position uint64) (n int, err error) {
	q := m.Get(id)
	if q == nil {
		return 0, ErrNoSession
	}
	defer q.wakeConsumer()
	var was entry
	take := func(e *entry) bool {
		if position == 0 || q.findPosition(e) != position || isRelease(e.msg) {
			return false
		}
		n, was = 1, *e
		if !e.isJob() {
			q.reportDrop(loss.Purged, e.msg)
		}
		q.finishJob(e, fate.GivenUp)
		return true
	}
	err = q.commitAndWait(ctx, func(tx *txn.Tx) error {
		if q.isLeaving() {
			return ErrMoving
		}
		defer q.retireID(tx, &was)
		q.takeUnstored(take)
		if !q.stored || n > 0 || position == 0 {
			return nil
		}
		if err := q.loadHead(); err != nil {
			return err
		}
		list, err := q.readMessages([]uint64{position})
		q.takeStored(list, take)
		return err
	})
	return n, err
}

// Release describes a call of ReleaseJobs.
type Release struct {
	Group, Filter string
	IsDryRun      bool
	// Until is zero or a time of the wall clock. A job that was dispatched then or later prevents the release.
	Until time.Time
}

// ErrLaterJobs says that a member has got a job since Release.Until.
var ErrLaterJobs = errors.New("the member has got another job meanwhile")

// Released counts the jobs that a member has lost.
type Released struct{ Returned, Dead int }

// ReleaseJobs takes all jobs of a group from a member. It closes the member's connections, which would otherwise get the next jobs.
func (m *Manager) ReleaseJobs(ctx context.Context, id message.SessionID, r Release) (n Released, err error) {
	queues := m.queuesOf(id)
	if len(queues) == 0 {
		return n, ErrNoSession
	}
	for _, q := range queues {
		var att *Attachment
		err = cmp.Or(err, q.commitAndWait(ctx, func(tx *txn.Tx) error {
			if err := q.releaseJobs(tx, r, fate.GivenUp, &n); err != nil || r.IsDryRun || q.att == nil {
				return err
			}
			att = q.att
			att.defersJobs = true
			return nil
		}))
		att.close(packet.AdministrativeAction)
	}
	return n, err
}

// TimeOutJobs takes the jobs of a group from a member that is offline.
func (m *Manager) TimeOutJobs(id message.SessionID, group, filter string) {
	for _, q := range m.queuesOf(id) {
		q.commit(func(tx *txn.Tx) {
			if q.att != nil {
				return
			}
			if err := q.releaseJobs(tx, Release{Group: group, Filter: filter}, fate.TimedOut, new(Released)); !errors.Is(err, ErrMoving) {
				m.logCommit(err)
			}
		})
	}
}

// isLeaving reports whether the queue has ended, or another node is about to fetch it. The caller has locked q.mu.
func (q *Queue) isLeaving() bool {
	if q.closed || q.isBeingDrained() {
		return true
	}
	return q.stored && q.hasMoved()
}

// releaseJobs returns the jobs that another member may get, and ends the others with the event ifBound. The caller has locked q.mu.
func (q *Queue) releaseJobs(tx *txn.Tx, r Release, ifBound fate.Event, n *Released) error {
	if q.isLeaving() || !q.hasLatestState() {
		return ErrMoving
	}
	if err := q.loadHead(); err != nil {
		return err
	}
	if err := q.checkNoLaterJobs(r); err != nil {
		return err
	}
	var taken []entry
	err := q.takeJobs(func(g groupKey) bool { return g == groupKey{r.Group, r.Filter} }, func(e *entry) fate.Event {
		event := fate.Unavailable
		if e.isBound() || q.move.isInDoubt(e) {
			event = ifBound
			n.Dead++
		} else {
			n.Returned++
		}
		if r.IsDryRun {
			return fate.None
		}
		taken = append(taken, *e)
		return event
	})
	for i := range taken {
		q.retireID(tx, &taken[i])
	}
	return err
}

// checkNoLaterJobs requires that the caller has locked q.mu.
func (q *Queue) checkNoLaterJobs(r Release) (refusal error) {
	if r.Until.IsZero() {
		return nil
	}
	err := q.takeJobs(func(g groupKey) bool { return g == groupKey{r.Group, r.Filter} }, func(e *entry) fate.Event {
		dispatched := q.m.cfg.Txns.Clock().ToWall(time.UnixMicro(int64(e.job.DispatchID.Time)))
		if !dispatched.Before(r.Until) {
			refusal = ErrLaterJobs
		}
		return fate.None
	})
	return cmp.Or(err, refusal)
}

// Operators can list and change single jobs in the queues of members. The cost depends on the windows of the members, and not on their
// other messages.

// HeldJob is a job in the queue of a member. Job is valid only during the call that gets it.
type HeldJob struct {
	Member  message.SessionID
	Group   groupinfo.Key
	Message *message.Message
	Job     *msgstore.Job
	// MayHaveBegun: the member has been sent the job, or may have been by another node.
	MayHaveBegun bool
	// MayBeOutdated: the session is moving between nodes, so the job must not be changed.
	MayBeOutdated bool
}

// JobChange is what ChangeHeldJobs does with a job.
type JobChange byte

// The changes.
const (
	KeepJob JobChange = iota
	// CancelJob ends a job, which must not have begun.
	CancelJob
	// RetryJobNow ends the pause of a job that waits in the queue for its next attempt.
	RetryJobNow
)

// VisitHeldJobs calls visit inside of a transaction for the jobs of the wanted groups. visit must not call the queues.
func (m *Manager) VisitHeldJobs(isWanted func(groupinfo.Key) bool, visit func(HeldJob)) error {
	return m.reviewHeldJobs(isWanted, func(j HeldJob) JobChange {
		visit(j)
		return KeepJob
	})
}

// ChangeHeldJobs is VisitHeldJobs with a change for each job. It returns when the changes are durable.
func (m *Manager) ChangeHeldJobs(ctx context.Context, k groupinfo.Key, decide func(HeldJob) JobChange) error {
	err := m.reviewHeldJobs(func(other groupinfo.Key) bool { return other == k }, decide)
	return cmp.Or(m.cfg.Txns.Flush(ctx), err)
}

func (m *Manager) reviewHeldJobs(isWanted func(groupinfo.Key) bool, decide func(HeldJob) JobChange) (failure error) {
	members := map[message.SessionID]bool{}
	m.CountJobs(func(member message.SessionID, group, filter string, _ bool) {
		if isWanted(groupinfo.Key{Mountpoint: member.Mountpoint, Name: group, Filter: filter}) {
			members[member] = true
		}
	})
	for member := range members {
		for _, q := range m.queuesOf(member) {
			q.commit(func(*txn.Tx) { failure = cmp.Or(failure, q.reviewJobs(isWanted, decide)) })
			q.wakeConsumer()
		}
	}
	return failure
}

// reviewJobs requires that the caller has locked q.mu.
func (q *Queue) reviewJobs(isWanted func(groupinfo.Key) bool, decide func(HeldJob) JobChange) error {
	if q.closed {
		return nil
	}
	member := q.sessionID()
	keyOf := func(g groupKey) groupinfo.Key {
		return groupinfo.Key{Mountpoint: member.Mountpoint, Name: g.group, Filter: g.filter}
	}
	mayBeOutdated := q.isLeaving() || !q.hasLatestState()
	if !mayBeOutdated {
		if err := q.loadHead(); err != nil {
			return err
		}
	}
	return q.takeJobs(func(g groupKey) bool { return isWanted(keyOf(g)) }, func(e *entry) fate.Event {
		e.owned = false // the caller may keep the message
		wasSent := e.state >= entrySent || e.job.IsBound
		j := HeldJob{Member: member, Group: keyOf(groupKey{e.group, e.filter}), Message: e.msg, Job: &e.job, MayBeOutdated: mayBeOutdated}
		j.MayHaveBegun = wasSent || mayBeOutdated || q.move.isInDoubt(e)
		switch decide(j) {
		case CancelJob:
			return fate.Cancelled
		case RetryJobNow:
			e.job.Due, q.inflight.turns.hasChanged = 0, true
			q.updateStored(e)
		case KeepJob:
		}
		return fate.None
	})
}
