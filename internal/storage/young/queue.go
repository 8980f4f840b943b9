package young

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Queue is the young part of a queue in the store. All its sequences are above those that the queue has in Pebble, so a reader takes
// Pebble's part first and this one afterwards.
type Queue struct {
	Number uint64
	Name   message.SessionID

	// items are sorted by their sequences. Removing one from the middle would move all later ones, so it stays as a gap that has only its
	// Seq. remove deletes all gaps when they are half of the slice.
	items []Item
	// first is the index of the first item that is not a gap. It is 0 in a queue without items.
	first int
	// count and bytes are the number of items and the size of their messages, without the gaps.
	count, bytes int
	// next is one above the highest sequence that has been young, even if that item has been removed. The store must not forget this number,
	// but the header in Pebble does not have it yet. So the queue depends on the write that has set it, whose number is nextSince. When a
	// promotion has brought the header up to date, next becomes 0.
	next, nextSince uint64
	// records has the young data of the queue other than messages: its inbound packet identifiers and its notes.
	records smallmap.Map[RecordKey, record]
}

// Item is a message in a queue. A reader may keep a copy of it after it has released its lock.
type Item struct {
	// Seq is the item's place in its queue, and Position is that of the commit that has added it.
	Seq, Position uint64
	// Entry is the encoded state of the delivery.
	Entry []byte

	// Either embedded or body is set, unless the item is a gap.
	embedded []byte
	body     *body
	size     int
	// number is that of the oldest write on which the item depends: the one with its body if that is shared, and otherwise the one that has
	// added it.
	number uint64
}

func (it *Item) isGap() bool { return it.embedded == nil && it.body == nil }

// IsShared reports whether other items may have the same body.
func (it *Item) IsShared() bool { return it.body != nil }

// ID returns the ID of a shared message.
func (it *Item) ID() message.ID { return it.body.id }

// Size returns the size of the encoded message.
func (it *Item) Size() int { return it.size }

// Embedded returns the encoded message of an item that is not shared.
func (it *Item) Embedded() []byte { return it.embedded }

// Message returns the encoded message. Unlike the other methods, it must not be called on a copy after the state has changed.
func (it *Item) Message() []byte {
	if it.body != nil {
		return it.body.encoded
	}
	return it.embedded
}

// Kind is the caller's number for a kind of record. It is not 0.
type Kind byte

// RecordKey names a record of a queue, which is anything but a message.
type RecordKey struct {
	Kind   Kind
	Number uint64
}

// record is the stored value of a RecordKey.
type record struct {
	value []byte
	// number is that of the write with the value.
	number uint64
}

// Record is a record with its value.
type Record struct {
	RecordKey
	Value []byte
}

const everything = math.MaxUint64

// Len returns the number of items.
func (q *Queue) Len() int { return q.count }

// Bytes returns the size of their encoded messages.
func (q *Queue) Bytes() int { return q.bytes }

// Next returns one above the highest sequence that has been young, or 0 if that has been forgotten.
func (q *Queue) Next() uint64 { return q.next }

// First returns the lowest sequence, or Next if there is no item.
func (q *Queue) First() uint64 {
	if q.count == 0 {
		return q.next
	}
	return q.items[q.first].Seq
}

// Items yields all items in order.
func (q *Queue) Items() iter.Seq[*Item] { return q.Range(0, everything, false) }

// Range yields the items with sequences from from up to, but not including, below.
func (q *Queue) Range(from, below uint64, isBackwards bool) iter.Seq[*Item] {
	return func(yield func(*Item) bool) {
		list := q.items[q.search(from):max(q.search(below), q.search(from))]
		for i := range list {
			if isBackwards {
				i = len(list) - 1 - i
			}
			if it := &list[i]; !it.isGap() && !yield(it) {
				return
			}
		}
	}
}

// FindRecord returns the value of a record, or nil.
func (q *Queue) FindRecord(k RecordKey) []byte {
	r, _ := q.records.Get(k)
	return r.value
}

// ListRecords returns the records that a function selects by their kind and the number of their write, in the order of their keys.
func (q *Queue) ListRecords(selects func(k Kind, number uint64) bool) (list []Record) {
	for k, r := range q.records.All() {
		if selects(k.Kind, r.number) {
			list = append(list, Record{k, r.value})
		}
	}
	slices.SortFunc(list, func(a, b Record) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Number, b.Number)) })
	return list
}

// Oldest is State.Oldest for one queue.
func (q *Queue) Oldest(limit uint64) uint64 {
	if q.next != 0 {
		limit = min(limit, q.nextSince)
	}
	for it := range q.Items() {
		limit = min(limit, it.number)
	}
	for _, r := range q.records.All() {
		limit = min(limit, r.number)
	}
	return limit
}

// FindBoundary returns the sequence below which the items have to be promoted, so that the queue depends on no write below a number.
//
// That can include newer items. For example, let the items 7, 8 and 9 depend on the writes 500, 100 and 600, because item 8 shares an old
// body. For the number 200, the result is 9. Item 7 has to be promoted with item 8, because all young sequences must be above those in
// Pebble.
func (q *Queue) FindBoundary(number uint64) uint64 {
	if q.nextSince < number {
		return q.next
	}
	for it := range q.Range(0, everything, true) {
		if it.number < number {
			return it.Seq + 1
		}
	}
	return 0
}

// search returns the index of the first item or gap from a sequence on.
func (q *Queue) search(seq uint64) int {
	low, high := q.first, len(q.items)
	if low < high && q.items[low].Seq >= seq { // most queues are consumed in order
		return low
	}
	for low < high {
		if middle := int(uint(low+high) / 2); q.items[middle].Seq < seq {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// find returns the item with a sequence, or nil.
func (q *Queue) find(seq uint64) *Item {
	if i := q.search(seq); i < len(q.items) && q.items[i].Seq == seq && !q.items[i].isGap() {
		return &q.items[i]
	}
	return nil
}

// insert adds an item whose sequence the queue does not have. number is that of the write.
func (q *Queue) insert(it Item, number uint64) {
	it.size = len(it.Message())
	q.count, q.bytes = q.count+1, q.bytes+it.size
	if it.Seq >= q.next {
		q.next, q.nextSince = it.Seq+1, number
		q.items = append(q.items, it)
	} else if i := q.search(it.Seq); i < len(q.items) && q.items[i].Seq == it.Seq {
		q.items[i] = it
	} else {
		q.items = slices.Insert(q.items, i, it)
	}
}

// minGaps is the number of gaps from which removing them is worth while.
const minGaps = 32

func (q *Queue) remove(it *Item) {
	q.count, q.bytes = q.count-1, q.bytes-it.size
	*it = Item{Seq: it.Seq}
	for q.first < len(q.items) && q.items[q.first].isGap() {
		q.first++
	}
	if gaps := len(q.items) - q.count; q.count == 0 || gaps >= max(q.count, minGaps) {
		kept := slices.DeleteFunc(q.items[q.first:], func(it Item) bool { return it.isGap() })
		n := copy(q.items, kept)
		clear(q.items[n:min(q.first+n, len(q.items))])
		q.items, q.first = q.items[:n], 0
	}
}
