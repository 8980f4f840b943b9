package queue

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The messages that an offline client may not read must not take the place of others. A message that a deny rule forbids does not enter
// the queue. Any other unreadable message stays while there is room, because its permission may return.
//
// When the queue is full, a readable message enters it beyond the limit, and the queue has a debt. RunEvictions pays that debt by
// deleting an unreadable message. So no arrival waits for a search of the disk, and the state of a queue has a constant size.

// OfflineRules know the permissions of sessions without a connection. Their methods are called under the lock of a queue.
type OfflineRules interface {
	// IsDenied reports whether a current deny rule forbids a session to read a topic.
	IsDenied(id message.SessionID, topic string) bool
	// IsWithheld reports whether a session has only wide filters for a topic, and no current rule lets it read that topic.
	IsWithheld(id message.SessionID, topic string) bool
	// FindLimits returns nil if the session may read all its messages, or if that is unknown.
	FindLimits(id message.SessionID) ReadLimits
	// Edition changes whenever FindLimits may have another result for the same registration and subscriptions.
	Edition() uint64
}

// ReadLimits describe the topics that a session may not read. They are immutable.
type ReadLimits interface {
	// Forbids reports whether a topic is denied, or has no subscription that is allowed.
	Forbids(topic string) bool
	Denies(topic string) bool
	Equal(other ReadLimits) bool
}

// eviction is the search for the unreadable messages of an offline queue that has been full. Guarded by Queue.mu.
type eviction struct {
	edition uint64
	limits  ReadLimits // nil if all messages are readable
	// isRefusing says that the queue refuses publishers instead of dropping messages. It then loses all denied messages, and no others.
	isRefusing bool
	from       uint64 // the messages before this sequence number have been examined
	progress   searchProgress
	debt       debt
}

// searchProgress says whether a queue may have unreadable messages that the search has not reached.
type searchProgress uint8

const (
	searchDue       searchProgress = iota // it may
	searchRunning                         // only if the running search finds one
	searchExhausted                       // it has none
)

// debt is what a queue has admitted beyond its limits.
type debt struct{ messages, bytes int }

func (d debt) isPaid() bool { return d.messages <= 0 && d.bytes <= 0 }

func (d debt) afterEvicting(size int) debt { return debt{max(d.messages-1, 0), max(d.bytes-size, 0)} }

// noteArrival continues the search if an accepted message is unreadable. v may be nil.
func (v *eviction) noteArrival(topic string) {
	if v != nil && v.limits != nil && v.limits.Forbids(topic) {
		v.progress = searchDue
	}
}

// isEvictable reports whether the search may delete a message. The client may have those in flight, and jobs belong to their groups.
func (v *eviction) isEvictable(s Stored) bool {
	switch {
	case s.Entry.PacketID != 0 || s.Entry.Group != "" || isRelease(s.Message):
		return false
	case v.isRefusing:
		return v.limits.Denies(s.Message.Topic)
	}
	return v.limits.Forbids(s.Message.Topic)
}

// dueEvictions are the queues that wait for RunEvictions.
type dueEvictions struct {
	queues sync.Map
	added  chan struct{}
}

func (d *dueEvictions) add(q *Queue) {
	d.queues.Store(q, nil)
	latch.Signal(d.added)
}

// hasOfflineRules reports whether Config.OfflineRules decide what the queue's client may read. The caller has locked q.mu.
func (q *Queue) hasOfflineRules() bool {
	return q.att == nil && q.stored && q.m.cfg.OfflineRules != nil
}

// isExcluded reports whether a deny rule excludes a message from the subscriptions of the session. The caller has locked q.mu.
func (q *Queue) isExcluded(d *Delivery) bool {
	if q.hasOfflineRules() {
		return d.Group == "" && q.m.cfg.OfflineRules.IsDenied(q.sessionID(), d.Message.Topic)
	}
	return q.backlog.blocked.isDiscarded(d.Group, d.Message.Topic)
}

// updateEviction returns the search for the current permissions. The caller has locked q.mu.
func (q *Queue) updateEviction() *eviction {
	rules, v := q.m.cfg.OfflineRules, q.eviction
	edition, isRefusing := rules.Edition(), q.isRefusing()
	if v != nil && v.edition == edition && v.isRefusing == isRefusing {
		return v
	}
	limits := rules.FindLimits(q.sessionID())
	isUnchanged := v != nil && v.isRefusing == isRefusing && limits != nil && limits.Equal(v.limits)
	if !isUnchanged {
		v = &eviction{limits: limits, isRefusing: isRefusing}
	}
	v.edition, q.eviction = edition, v
	return v
}

// admitByPermissions decides about a message for a full offline queue, unless the permissions make no difference. A queue
// cannot have more unreadable messages than its limits allow, so it never grows beyond twice these limits.
func (in *arrival) admitByPermissions(isAtCountLimit bool) (hasRoom, isDecided bool) {
	q, m := in.q, in.d.Message
	if !q.hasOfflineRules() {
		return false, false
	}
	hasByteLimit := q.opts.MaxOfflineBytes > 0
	isAtByteLimit := hasByteLimit && in.checkDiskLimit()
	if !isAtCountLimit && !isAtByteLimit {
		return false, false
	}
	v := q.updateEviction()
	hasTwiceCount := isAtCountLimit && q.countUnblocked()/2 >= q.opts.MaxOffline
	hasTwiceBytes := isAtByteLimit && q.backlog.diskBytes/2 >= q.opts.MaxOfflineBytes
	switch {
	case v.limits == nil:
		return false, false
	case v.limits.Forbids(m.Topic): // not even a lifo queue drops another message for it
		return false, true
	case v.progress == searchExhausted || hasTwiceCount || hasTwiceBytes:
		return false, false
	}
	if isAtCountLimit {
		v.debt.messages++
	}
	if isAtByteLimit {
		v.debt.bytes += m.Size()
	}
	if hasByteLimit {
		q.backlog.diskBytes += int64(m.Size())
	}
	q.m.evictions.add(q)
	return true, true
}

// requestEviction has the denied messages deleted from an offline queue that refuses publishers. The caller has locked q.mu.
func (q *Queue) requestEviction() {
	if !q.hasOfflineRules() {
		return
	}
	if v := q.updateEviction(); v.limits != nil && v.progress == searchDue {
		q.m.evictions.add(q)
	}
}

// RunEvictions deletes unreadable messages from the full queues of offline sessions until ctx ends.
func (m *Manager) RunEvictions(ctx context.Context) {
	for {
		select {
		case <-m.evictions.added:
		case <-ctx.Done():
			return
		}
		var g errgroup.Group
		g.SetLimit(maxSweeps)
		for key := range m.evictions.queues.Range {
			m.evictions.queues.Delete(key)
			g.Go(func() error { return key.(*Queue).evictUnreadable(ctx) })
		}
		if err := g.Wait(); ctx.Err() == nil {
			m.logCommit(err)
		}
	}
}

// evictUnreadable deletes up to one page of messages, and asks for another turn if that is not enough.
func (q *Queue) evictUnreadable(ctx context.Context) error {
	r, ok := q.beginEviction()
	if !ok {
		return nil
	}
	err := r.chooseMessages(ctx)
	if err == nil && len(r.chosen) > 0 {
		err = q.takeRange(ctx, r.first, r.last+1, r.dropIfChosen)
	}
	r.finish(err)
	if err == nil || errors.Is(err, ErrMoving) || errors.Is(err, ErrClosed) {
		return nil
	}
	return fmt.Errorf("deleting the unreadable messages of session %s: %w", q.id, err)
}

// evictionRound is one turn of a queue in RunEvictions.
type evictionRound struct {
	q      *Queue
	shared *eviction // guarded by Queue.mu
	own    eviction  // a copy that the round changes without the lock

	chosen      map[uint64]bool
	first, last uint64 // of chosen
}

func (q *Queue) beginEviction() (_ *evictionRound, isNeeded bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	v := q.eviction
	if v == nil || v.limits == nil || q.m.isStopping.Load() {
		return nil, false
	}
	if !v.isRefusing && v.debt.isPaid() {
		return nil, false
	}
	v.progress = searchRunning
	return &evictionRound{q: q, shared: v, own: *v, chosen: map[uint64]bool{}}, true
}

// chooseMessages finds the oldest evictable messages, until they cover the debt or fill a page.
func (r *evictionRound) chooseMessages(ctx context.Context) error {
	q, v := r.q, &r.own
	if err := q.flush(ctx); err != nil {
		return err
	}
	v.progress = searchExhausted
	how := msgstore.Inspection{BeforeRead: func(int) error { return ctx.Err() }}
	return q.m.cfg.Store.InspectQueue(q.id, v.from, how, func(s msgstore.Inspected) bool {
		v.from = s.Seq + 1
		if !v.isEvictable(s.Stored) || v.debt.bytes == 0 && q.isCountedApart(s.Seq) {
			return true
		}
		if len(r.chosen) == 0 {
			r.first = s.Seq
		}
		r.chosen[s.Seq], r.last = true, s.Seq
		v.debt = v.debt.afterEvicting(s.Message.Size() - len(s.Message.Payload) + s.PayloadSize)
		if isEnough := !v.isRefusing && v.debt.isPaid(); isEnough || len(r.chosen) == q.m.pageSize {
			v.progress = searchDue
		}
		return v.progress == searchExhausted
	})
}

// isCountedApart reports whether the last connection has left a message blocked, so that it does not count against MaxOffline.
func (q *Queue) isCountedApart(seq uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.contents != nil && q.backlog.blocked.isSkipped(seq)
}

// dropIfChosen reports whether it has counted a message as lost. The caller has locked q.mu.
func (r *evictionRound) dropIfChosen(e *entry) bool {
	q, v := r.q, r.shared
	if q.eviction != v || q.att != nil || !r.chosen[e.seq] { // the client may have returned
		return false
	}
	v.debt = v.debt.afterEvicting(e.msg.Size())
	q.reportDrop(loss.NotAuthorized, e.msg)
	return true
}

// finish records the result of the round. After an error the queue keeps what it has admitted, and its limits apply again.
func (r *evictionRound) finish(err error) {
	q, v := r.q, r.shared
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case err != nil:
		v.progress = searchExhausted
	case v.progress == searchRunning: // no unreadable message has arrived meanwhile
		v.from, v.progress = r.own.from, r.own.progress
	default:
		v.from = r.own.from
	}
	if v.progress == searchExhausted {
		v.debt = debt{}
	} else if v.isRefusing || !v.debt.isPaid() {
		q.m.evictions.add(q)
	}
	q.packIfIdle()
}

// withoutDenials are the permissions that a connection leaves to its offline queue. Its deny rules could become outdated, and
// would then discard messages that the client may read.
type withoutDenials struct{ Permissions }

// Denies implements Permissions.
func (withoutDenials) Denies(_, _ string) bool { return false }
