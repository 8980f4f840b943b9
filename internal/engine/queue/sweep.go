package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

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
