// Package expiry plans the search for expired messages in a list that is mostly on disk, so that they do not take the place of
// live ones. It needs a few numbers for each list, and does no I/O.
package expiry

import (
	"cmp"
	"math"
	"time"
)

// Search follows the expiries in a list whose items have rising sequence numbers. A pass reads the list from its beginning, in any
// number of steps. Messages usually have equal lifetimes, so a pass can usually end at the first one that is still alive.
// The zero value suits a list in which nothing expires. Times are in Unix milliseconds, as in Message.Expires.
type Search struct {
	// earliest is the first expiry among the items that the present pass will not see, or 0 if none expires.
	earliest int64
	// The expiries of the items from sortedFrom to last do not fall. latest is that of the last item, or 0 before the first Add.
	sortedFrom, last uint64
	latest           int64

	next    uint64 // the sequence number at which the pass continues; 0 between two passes
	kept    int    // by the last pass
	endedAt int64
}

// Unknown returns the Search of a list whose items may have any expiry. None of them has a sequence number above last.
func Unknown(last uint64) Search { return Search{earliest: 1, last: last} }

// Add records an item that a pass can read from now on.
func (s *Search) Add(seq uint64, expires int64) {
	if expires == 0 {
		return
	}
	s.lowerEarliest(expires)
	switch {
	case seq <= s.last:
		s.sortedFrom = s.last + 1
		return
	case expires < s.latest || s.latest == 0:
		s.sortedFrom = seq
	}
	s.last, s.latest = seq, expires
}

func (s *Search) lowerEarliest(at int64) { s.earliest = min(cmp.Or(s.earliest, at), at) }

// MayExpire reports whether any item may have an expiry.
func (s *Search) MayExpire() bool { return s.earliest != 0 || s.next != 0 }

// DueAt returns the time from which the list may have an expired item.
func (s *Search) DueAt() int64 {
	if s.next != 0 {
		return 1
	}
	return cmp.Or(s.earliest, math.MaxInt64)
}

// Pace is the pause between two passes for each item that the first one has kept, so that a long list does not keep a core busy.
type Pace time.Duration

const (
	// Leisurely is for a search in the background.
	Leisurely = Pace(200 * time.Microsecond)
	// Urgent is for a list that is full.
	Urgent = Pace(10 * time.Microsecond)
)

// Next returns the sequence number from which to read, or 0 if no pass is due. The caller passes each item to Keep or Drop, and
// calls End if there is none.
func (s *Search) Next(now int64, pace Pace) uint64 {
	rest := (time.Duration(s.kept) * time.Duration(pace)).Milliseconds()
	isResting := now >= s.endedAt && now < s.endedAt+rest
	if s.next == 0 && s.DueAt() <= now && !isResting {
		s.earliest = 0
		s.next, s.kept = 1, 0
	}
	return s.next
}

// retryMillis is the time after which an expired item that had to stay is looked at again.
const retryMillis = 1000

// Keep records an item that stays in the list. It returns false if that has ended the pass. isAdded says that Add was called for the item.
func (s *Search) Keep(seq uint64, expires, now int64, isAdded bool) (continues bool) {
	s.next = seq + 1
	s.kept++
	switch {
	case expires == 0:
	case expires <= now:
		s.lowerEarliest(now + retryMillis)
	default:
		s.lowerEarliest(expires)
		isRestSorted := isAdded && s.latest != 0 && seq >= s.sortedFrom && seq <= s.last
		if isRestSorted {
			s.End(now)
		}
	}
	return s.next != 0
}

// Drop records an item that was deleted.
func (s *Search) Drop(seq uint64) { s.next = seq + 1 }

// End ends the pass.
func (s *Search) End(now int64) { s.next, s.endedAt = 0, now }

// Effort is what is left of the work that one arriving message may cause, in items and in bytes.
type Effort struct{ items, bytes int }

// NewEffort returns an amount of work that holds the transaction lock for a few milliseconds.
func NewEffort() Effort { return Effort{items: 2048, bytes: 4 << 20} }

// Spend counts an item that was read.
func (e *Effort) Spend(size int) { e.items, e.bytes = e.items-1, e.bytes-size }

// IsLeft reports whether another page may be read.
func (e *Effort) IsLeft() bool { return e.items > 0 && e.bytes > 0 }

// Discount returns the part of a list's size that counts against its limit while a search is unfinished. The expired messages that
// it will find make up for the rest.
func Discount[N int | int64](size N) N { return size - (size+15)/16 }
