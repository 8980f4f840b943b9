package queue

import (
	"cmp"
	"math"

	"github.com/mqadmin/mqadmin/internal/engine/expiry"
)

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
