package disklist

import (
	"github.com/mqadmin/mqadmin/internal/engine/expiry"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// sweep is the state of the search for expired items.
type sweep struct {
	expiry.Search
	// dropped covers the tickets of the items that were dropped just before the next one of the pass; see checkExpiry.
	dropped ticket.Ticket
}

// ExpiresAt returns the time, in Unix milliseconds, from which the list may have an expired item.
func (l *List) ExpiresAt() int64 { return l.sweep.DueAt() }

// DropExpired deletes the expired items on one page of the list, if drop returns true for them. It reports whether further pages
// follow. Items that are taken or not durable stay.
func (l *List) DropExpired(tx *txn.Tx, drop func(*Item) bool) (more bool, err error) {
	return l.sweepPage(tx, expiry.Leisurely, new(expiry.Effort), drop)
}

// MakeRoom is DropExpired for a list that is at a limit. It continues while isFull returns true and effort is left.
func (l *List) MakeRoom(tx *txn.Tx, effort *expiry.Effort, isFull func() bool, drop func(*Item) bool) (err error) {
	for more := true; more && err == nil && effort.IsLeft() && isFull(); {
		more, err = l.sweepPage(tx, expiry.Urgent, effort, drop)
	}
	return err
}

func (l *List) sweepPage(tx *txn.Tx, pace expiry.Pace, effort *expiry.Effort, drop func(*Item) bool) (more bool, err error) {
	s, now := &l.sweep, tx.Millis()
	from := s.Next(now, pace)
	if from == 0 {
		return false, nil
	}
	page, err := l.Peek(from-1, PageSize)
	if err != nil {
		return false, err
	}
	if len(page) == 0 {
		s.End(now)
	}
	for _, it := range page {
		effort.Spend(it.size)
		if l.checkExpiry(tx, it, drop) {
			s.Drop(it.Seq)
			l.Take(it)
			l.Delete(tx, it)
		} else if !s.Keep(it.Seq, it.Message.Expires, now, it.IsStored && it.IsReady()) {
			break
		}
	}
	return s.Next(now, pace) != 0, nil
}

// checkExpiry reports whether an item has to be deleted.
//
// Each ticket names its predecessor, so that the receiver can keep all tickets as one span. If the items 2 and 3 of a list expire, the
// ticket of item 4 is changed to follow 1. Otherwise each expired item would leave a permanent gap in the receiver's set.
func (l *List) checkExpiry(tx *txn.Tx, it *Item, drop func(*Item) bool) bool {
	s, t := &l.sweep, &it.Entry.Ticket
	follows := !t.IsZero() && s.dropped.ID == ticket.ID{Run: t.Run, Time: t.Previous}
	if follows {
		t.Previous = s.dropped.Previous
	}
	if it.IsReady() && it.Message.Expired(tx.Millis()) && drop(it) {
		s.dropped = *t
		return true
	}
	if follows {
		tx.LazyBatch().SetEntry(l.Name, it.Seq, it.Entry)
	}
	return false
}
