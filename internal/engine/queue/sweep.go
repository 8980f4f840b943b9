package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/engine/expiry"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const (
	// sweepSpan is the range of sequence numbers that shares an entry of an expiryIndex. It stands for about a minute.
	sweepSpan = 1 << (26 + runBits)
	// maxSweeps is the number of queues that are swept at the same time, so that their deletions share disk syncs.
	maxSweeps = 16
)

// expiryIndex maps the first sequence number of a span to the earliest expiry in it, so that a sweep reads only the spans
// with expired messages. It is nil until a sweep finds a backlog. Guarded by Queue.mu.
type expiryIndex map[uint64]int64

// add records a stored message.
func (x expiryIndex) add(seq uint64, m *message.Message) {
	if x == nil || m.Expires == 0 {
		return
	}
	if span := seq - seq%sweepSpan; x[span] == 0 || m.Expires < x[span] {
		x[span] = m.Expires
	}
}

// takeDue removes the spans that have expired messages, and returns them in order.
func (x expiryIndex) takeDue(now int64) (spans []uint64) {
	for span, earliest := range x {
		if earliest <= now {
			spans = append(spans, span)
			delete(x, span)
		}
	}
	slices.Sort(spans)
	return spans
}

// DropExpired deletes the waiting messages that have expired, and counts them as losses. Messages in flight stay, because
// the client may have them. Queues that are moving are left to a later call. Calls must not overlap.
func (m *Manager) DropExpired(ctx context.Context) error {
	var g errgroup.Group
	g.SetLimit(maxSweeps)
	now := m.clock().Millis()
	for _, q := range m.everyQueue() {
		if w := (sweep{q, now}); ctx.Err() == nil && !m.isStopping.Load() && w.dropUnstored() {
			g.Go(func() error { return w.dropStored(ctx) })
		}
	}
	return g.Wait()
}

// sweep drops the messages of one queue that have expired by a time.
type sweep struct {
	q   *Queue
	now int64 // Unix milliseconds
}

// dropUnstored drops the expired messages that are only in memory, and reports whether the disk may have some too.
func (w sweep) dropUnstored() (mustReadDisk bool) {
	q, now := w.q, w.now
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.readLengths().waiting == 0 {
		q.expiries = nil
		if q.contents == nil { // nothing is in flight either
			q.expiring = nil
		}
		return false
	}
	if q.contents != nil {
		q.takeUnstored(w.dropIfExpired)
	}
	for _, earliest := range q.expiries {
		if earliest <= now {
			return true
		}
	}
	return q.stored && q.expiries == nil
}

// dropStored drops the stored messages that have expired.
func (w sweep) dropStored(ctx context.Context) error {
	q := w.q
	if q.hasMoved() {
		return nil
	}
	err := w.indexExpiries(ctx)
	if err == nil {
		err = w.dropDueSpans(ctx)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		q.expiries = nil // it is incomplete
	}
	if err == nil || errors.Is(err, ErrMoving) {
		return nil
	}
	return fmt.Errorf("session %s: %w", q.id, err)
}

// indexExpiries builds the index from the disk, unless the queue has one.
func (w sweep) indexExpiries(ctx context.Context) error {
	q := w.q
	q.mu.Lock()
	isIndexed, isPacked := q.expiries != nil, q.contents == nil
	if !isIndexed {
		q.expiries = expiryIndex{}
	}
	q.mu.Unlock()
	if isIndexed {
		return nil
	}
	if !isPacked { // messages may be on their way to the disk
		if err := q.flush(ctx); err != nil {
			return err
		}
	}
	how := msgstore.Inspection{BeforeRead: func(int) error { return ctx.Err() }}
	return q.m.cfg.Store.InspectQueue(q.id, 0, how, func(s msgstore.Inspected) bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.expiries.add(s.Seq, s.Message)
		return true
	})
}

func (w sweep) dropDueSpans(ctx context.Context) error {
	q := w.q
	q.mu.Lock()
	spans := q.expiries.takeDue(w.now)
	q.mu.Unlock()
	for _, span := range spans {
		if q.m.isStopping.Load() { // the store is about to be sealed
			return ErrMoving
		}
		if err := q.takeRange(ctx, span, span+sweepSpan, w.dropIfExpired); err != nil {
			return err
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.packIfIdle()
	return nil
}

// dropIfExpired reports whether it has counted a waiting message as expired. A stored one otherwise returns to the index.
// The caller has locked q.mu.
func (w sweep) dropIfExpired(e *entry) bool {
	switch q := w.q; {
	case e.pid != 0 || isRelease(e.msg):
	case e.msg.Expired(w.now):
		q.reportDrop(loss.Expired, e.msg)
		q.finishJob(e, fate.Deleted)
		return true
	case e.seq != 0:
		q.expiries.add(e.seq, e.msg)
	}
	return false
}

// expiring lets a full queue find its expired messages at once, so that they do not take the place of a new one. Queues that have room
// leave them to the periodic sweep, or drop them when it is their turn to be sent. Guarded by Queue.mu.
type expiring struct {
	// stored plans the search among the stored messages.
	stored expiry.Search

	unstored int64 // the earliest expiry among the messages that are only in memory, or 0
	// isUnsaved says that the record of the session lacks HasExpiring. Without that flag, each full queue would be read after a start.
	isUnsaved bool
}

// searchPage is small, because the expired messages are usually the first ones.
const searchPage = 32

// noteExpiry records an entry that has entered the queue. The caller has locked q.mu.
func (q *Queue) noteExpiry(e *entry) {
	at := e.msg.Expires
	if at == 0 || isRelease(e.msg) {
		return
	}
	if q.expiring == nil {
		q.expiring = &expiring{isUnsaved: q.stored}
		q.m.hasExpiring.Store(true)
	}
	if x := q.expiring; e.seq != 0 {
		x.stored.Add(e.seq, at)
	} else {
		x.unstored = min(cmp.Or(x.unstored, at), at)
	}
}

// assumeExpiries is for a queue whose stored messages were not seen by this process. last is the highest sequence number, if it is known.
func (q *Queue) assumeExpiries(last uint64) {
	q.expiring = &expiring{stored: expiry.Unknown(last)}
	q.m.hasExpiring.Store(true)
}

// HasExpiring reports whether any queue has had a message with an expiry.
func (m *Manager) HasExpiring() bool { return m.hasExpiring.Load() }

// dropExpiredWhile drops expired messages as long as isFull returns true. A queue that is too long for one call stays unfinished.
// The caller has locked q.mu.
func (q *Queue) dropExpiredWhile(isFull func() bool) (isUnfinished bool) {
	x := q.expiring
	if x == nil || !isFull() {
		return false
	}
	w := sweep{q, q.m.clock().Millis()}
	if x.unstored != 0 && x.unstored <= w.now {
		w.dropFromMemory()
	}
	if x.stored.DueAt() > w.now || q.prepareChange() != nil {
		return false
	}
	for effort := expiry.NewEffort(); effort.IsLeft() && isFull(); {
		from := x.stored.Next(w.now, expiry.Urgent)
		if from == 0 {
			break
		}
		page, err := q.newReader().readPage(oldestFirst{}, from-1, searchPage)
		if err != nil {
			q.m.logCommit(err)
			return false
		}
		w.dropFromPage(page, &effort)
	}
	return x.stored.DueAt() <= w.now
}

// dropFromMemory drops the expired messages that are not stored.
func (w sweep) dropFromMemory() {
	earliest := int64(math.MaxInt64)
	w.q.takeUnstored(func(e *entry) bool {
		if e.msg.Expires > w.now {
			earliest = min(earliest, e.msg.Expires)
		}
		return w.dropIfExpired(e)
	})
	w.q.expiring.unstored = earliest
}

// dropFromPage continues the pass over the stored messages.
func (w sweep) dropFromPage(page []Stored, effort *expiry.Effort) {
	search, continues := &w.q.expiring.stored, len(page) > 0
	if !continues {
		search.End(w.now)
	}
	diskBytes := w.q.backlog.diskBytes
	w.q.takeStored(page, func(e *entry) bool {
		effort.Spend(int(e.size))
		switch {
		case !continues:
		case w.dropIfExpired(e):
			search.Drop(e.seq)
			diskBytes -= int64(e.size)
			return true
		case isRelease(e.msg):
			search.Keep(e.seq, 0, w.now, false)
		default:
			continues = search.Keep(e.seq, e.msg.Expires, w.now, true)
		}
		return false
	})
	// The store still has the deleted messages, so it must not be asked for their size.
	if w.q.backlog.diskBytes == 0 && w.q.att == nil && w.q.opts.MaxOfflineBytes > 0 {
		w.q.backlog.diskBytes = max(diskBytes, 1)
	}
}

// dropExpired makes room in a full queue. It reports whether the message may exceed the limits, because the queue is still
// looking for messages that have expired.
func (in *arrival) dropExpired() (mayExceed bool) {
	q := in.q
	if q.expiring == nil {
		return false
	}
	if q.stored && q.att == nil && q.opts.MaxOfflineBytes > 0 {
		in.checkDiskLimit() // for its size
	}
	needsMemory := q.att != nil && in.qos == 0
	lacksMemory := func() bool { return needsMemory && (q.isMemoryFull() || !q.hasUnstoredRoom()) }
	isFull := func() bool { return in.isAtLimit(0) || q.lacksDiskRoom() || lacksMemory() }
	if !q.dropExpiredWhile(isFull) || !in.isAtLimit(0) {
		return false
	}
	hasCount := q.messageLimit() < 0 || expiry.Discount(q.countUnblocked()) < q.messageLimit()
	hasBytes := q.att != nil || q.opts.MaxOfflineBytes <= 0 || expiry.Discount(q.backlog.diskBytes) < q.opts.MaxOfflineBytes
	return hasCount && hasBytes
}
