package disklist

import (
	"cmp"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// sweep is the state of the search for expired items.
type sweep struct {
	// earliest is the first expiry among the items that the present pass will not see, or 0 if none expires.
	earliest  int64
	notBefore time.Time
	// next is the sequence number at which the pass continues; 0 between two passes.
	next uint64
	// dropped covers the tickets of the items that were dropped just before next.
	dropped ticket.Ticket
}

// restPerItem is the pause between two passes, so that a long list does not keep a core busy.
const restPerItem = 200 * time.Microsecond

func (s *sweep) addExpiry(at int64) {
	if at != 0 {
		s.earliest = min(cmp.Or(s.earliest, at), at)
	}
}

// DropExpired deletes the expired items on one page of the list, if drop returns true for them. It reports whether further pages
// follow. Items that are taken or not durable stay.
func (l *List) DropExpired(tx *txn.Tx, drop func(*Item) bool) (more bool, err error) {
	s, now := &l.sweep, tx.Now()
	if s.next == 0 {
		if s.earliest == 0 || s.earliest > tx.Millis() || now.Before(s.notBefore) {
			return false, nil
		}
		s.earliest, s.next = 0, 1
	}
	page, err := l.Peek(s.next-1, PageSize)
	for _, it := range page {
		if s.next = it.Seq + 1; l.checkExpiry(tx, it, drop) {
			l.Take(it)
			l.Delete(tx, it)
		}
	}
	if len(page) == 0 && err == nil {
		s.next, s.notBefore = 0, now.Add(time.Duration(l.count)*restPerItem)
	}
	return len(page) > 0, err
}

// checkExpiry reports whether an item has to be deleted. The ticket of the next item that stays also covers the deleted ones, or each
// would leave a gap in the receiver's set of tickets.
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
	if s.addExpiry(it.Message.Expires); follows {
		tx.LazyBatch().SetEntry(l.Name, it.Seq, it.Entry)
	}
	return false
}
