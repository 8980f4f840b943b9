// Package disklist keeps a list of messages whose front is in memory and whose rest is only on disk. Outboxes and the partitions
// of shared groups consist of such lists. The lists of one Memory share a limit. A list may be used only inside a
// transaction.
package disklist

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/engine/expiry"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Store reads lists. Implemented by msgstore.Store.
type Store interface {
	Queues(fn func(message.SessionID, msgstore.QueueInfo) bool) error
	ReadQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error)
	ListQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error)
	FindLoaded(id message.ID) *message.Message
	ReadMessage(id message.ID) (*message.Message, error)
	ReadNeighbors(list []message.Reference, found map[message.ID]*message.Message)
	Notes(name message.SessionID, fn func(key uint64, value *fields.Reader)) error
}

// The limits of one front, and the number of items in one read.
const (
	maxLoaded      = 8192
	maxLoadedBytes = 4 << 20
	PageSize       = 256
)

// DecodedBytes is about what message.Message.Size counts beyond the stored form.
const DecodedBytes = 140

// Item is a message in a list.
type Item struct {
	msgstore.Stored
	// Done is the publisher's callback while it waits until the message is safe.
	Done txn.Done
	// IsStored says that the item is on disk, or in a batch.
	IsStored bool

	// isUnsynced says that the batch with the item is not durable yet.
	isUnsynced bool

	charge charge
	size   int
	shared *sharedMessage // may be nil
}

// IsReady reports whether the item may leave the node. A stored item has to be durable first.
func (it *Item) IsReady() bool { return !it.isUnsynced }

func (it *Item) messageID() message.ID {
	if it.Message == nil {
		return it.Omitted.ID
	}
	return it.Message.ID
}

// TakeDone returns Done, which the caller now has to call.
func (it *Item) TakeDone() (done txn.Done) {
	done, it.Done = it.Done, nil
	return done
}

// List is a list of messages under one name in a store. Items get rising sequence numbers, and each is in one of three parts:
//
//	taken            front               unread
//	with the owner │ in memory, in order │ only on disk
//	                                     ▲ position
//
// Append adds to the front while nothing is unread, and otherwise to the disk. Load moves items from the unread part to the front, and
// Trim and Unload move them back. The owner calls Take when it passes an item on, and later Delete, or PutBack if that has failed. An
// item in the front need not be stored, but an unread one always is.
//
// Invariant: count == countTaken() + front.Len() + unread.
type List struct {
	Name message.SessionID

	store   Store
	memory  *Memory
	onReady func(*txn.Tx)

	front      fifo.Queue[*Item]
	frontBytes int
	unread     int // number of items behind the front
	// position separates the parts: the items in the front have sequence numbers up to it, and the unread ones have higher numbers.
	position uint64
	// durable is the highest sequence number whose batch is durable. Unread items above it cannot be read yet.
	durable uint64
	// written is the highest sequence number in any batch. Invariant: durable <= written <= last.
	written uint64
	// last is the highest sequence number that was ever assigned.
	last uint64
	// lastTaken is at least the sequence number of each item that is taken and not yet deleted. PutBack returns such items to the front, so
	// position must not fall below it; see canUnload.
	lastTaken uint64
	// head is a cache for Head: the first unread item without its payload. It may be nil.
	head *Item
	// skipped has the sequence numbers above position whose items have been taken. The store may still have these items, because they are
	// not deleted yet or their deletion is lazy, so reads pass over them.
	skipped ticket.Spans
	// leaving has former spans of skipped until their deletion is durable. That keeps skipped short; see maxSkipped.
	leaving ticket.Spans
	// count is the number of items, and stored the number of those that are on disk or in a batch. Both include taken items.
	count, stored int

	bytes    int64
	isOnDisk bool // the store has a header for the list
	sweep    sweep
	// charged is the size of its items that count against the Memory.
	charged int

	turn turn

	incoming []*Item // the first unread items, while their messages are being read
	fetch    *fetch  // nil unless they are
	failure  error   // of the last fetch, until Load has returned it
}

// New returns the list that on describes. onReady is called when further items have become ready or readable.
func New(store Store, memory *Memory, name message.SessionID, on msgstore.QueueInfo, onReady func(*txn.Tx)) *List {
	last := max(on.Next, 1) - 1
	l := &List{
		Name: name, store: store, memory: memory, onReady: onReady, written: last,
		unread: on.Messages, count: on.Messages, stored: on.Messages, bytes: on.Bytes, last: last, durable: last, isOnDisk: on.Next > 0,
	}
	if on.Messages > 0 {
		l.sweep.Search = expiry.Unknown(last)
	}
	return l
}

// Len returns the number of items, including those that are taken and not yet deleted.
func (l *List) Len() int { return l.count }

// Bytes returns the approximate size of the items.
func (l *List) Bytes() int64 { return l.bytes }

// Last returns the highest sequence number that was ever in the list.
func (l *List) Last() uint64 { return l.last }

// CountStored returns the number of items that are on disk.
func (l *List) CountStored() int { return l.stored }

// HasUnread reports whether items follow the front.
func (l *List) HasUnread() bool { return l.unread > 0 }

// Front returns the items in memory. The slice is valid until the list changes.
func (l *List) Front() []*Item { return l.front.All() }

func (l *List) isFull() bool { return l.front.Len() >= maxLoaded || l.frontBytes >= maxLoadedBytes }

// ChargedBytes returns the size of the items that are in memory, or are being read into it.
func (l *List) ChargedBytes() int { return l.charged }

// Append adds an item, and stores it if IsStored is set. If the front or the Memory has no room, it calls Spill instead.
func (l *List) Append(tx *txn.Tx, it *Item) {
	lacksMemory := l.memory.isFull() && !l.memory.has(it.Message)
	if l.unread > 0 || l.isFull() || lacksMemory {
		l.Spill(tx, it)
		return
	}
	l.countNew(it)
	l.position = it.Seq
	l.push(it, chargedAsNew)
	if it.IsStored {
		l.write(tx, it)
	}
}

// Spill adds an item to the disk only, and answers its publisher.
func (l *List) Spill(tx *txn.Tx, it *Item) {
	l.countNew(it)
	if l.unread == 0 {
		l.position = it.Seq - 1
	}
	l.unread++
	l.write(tx, it)
	tx.Answer(it.TakeDone())
}

func (l *List) countNew(it *Item) {
	l.last++
	it.Seq, it.size = l.last, it.Message.Size()
	l.count++
	l.bytes += int64(it.size)
}

func (l *List) push(it *Item, why charge) {
	l.chargeItem(it, why)
	l.front.Push(it)
	l.frontBytes += it.size
}

func (l *List) write(tx *txn.Tx, it *Item) {
	it.IsStored, it.isUnsynced = true, true
	l.stored++
	l.isOnDisk, l.written = true, max(l.written, it.Seq)
	tx.Batch().Enqueue(l.Name, it.Seq, it.Message, it.Entry)
	tx.OnDurable(func(tx *txn.Tx) {
		it.isUnsynced, l.durable = false, max(l.durable, it.Seq)
		l.sweep.Add(it.Seq, it.Message.Expires)
		l.onReady(tx)
	})
}

// SecureAll stores the items in the front that are only in memory, and answers all waiting publishers when that is durable. The owner
// calls it when the items will not leave soon, so that their publishers need not wait for that.
func (l *List) SecureAll(tx *txn.Tx) {
	for _, it := range l.Front() {
		if !it.IsStored {
			l.write(tx, it)
		}
		if it.Done != nil {
			tx.Confirm()
			tx.Answer(it.TakeDone())
		}
	}
}

// Peek returns up to limit items that follow a sequence number. Those behind the front have to be durable.
func (l *List) Peek(after uint64, limit int) ([]*Item, error) {
	return l.peek(l.store.ReadQueue, after, limit)
}

// PeekEntries is Peek without reading large messages, for which Item.Message is nil.
func (l *List) PeekEntries(after uint64, limit int) ([]*Item, error) {
	return l.peek(l.store.ListQueue, after, limit)
}

func (l *List) peek(read pageReader, after uint64, limit int) ([]*Item, error) {
	if front := l.FrontAfter(after); len(front) > 0 {
		return slices.Clone(front[:min(limit, len(front))]), nil
	}
	return l.readUnread(read, max(after, l.position), limit)
}

// FrontAfter returns the part of Front that follows a sequence number.
func (l *List) FrontAfter(after uint64) []*Item {
	front := l.Front()
	if len(front) == 0 || after < front[0].Seq {
		return front
	}
	if after >= front[len(front)-1].Seq {
		return nil
	}
	i, _ := slices.BinarySearchFunc(front, after+1, func(it *Item, seq uint64) int { return cmp.Compare(it.Seq, seq) })
	return front[i:]
}

// IsReadable reports whether Peek and Find see all items.
func (l *List) IsReadable() bool { return l.unread == 0 || l.durable == l.written }

// CanFind is IsReadable for one sequence number.
func (l *List) CanFind(seq uint64) bool { return seq <= max(l.position, l.durable) }

// Find returns the item with a sequence number, or nil if there is none or it is not durable yet.
func (l *List) Find(seq uint64) (found *Item, err error) {
	if front := l.FrontAfter(seq - 1); len(front) > 0 && front[0].Seq == seq {
		return front[0], nil
	}
	if seq > l.position && l.isPresent(seq) {
		var page []msgstore.Stored
		page, err = l.store.ReadQueue(l.Name, seq, 1)
		if len(page) > 0 && page[0].Seq == seq {
			found = newStoredItem(page[0])
		}
	}
	return found, err
}

// isPresent reports whether an unread item that the store returns belongs to the list.
func (l *List) isPresent(seq uint64) bool {
	return seq <= l.durable && !l.skipped.Has(ticket.Time(seq)) && !l.leaving.Has(ticket.Time(seq))
}

func newStoredItem(s msgstore.Stored) *Item {
	it := &Item{Stored: s, IsStored: true, size: s.Size()}
	if s.Message == nil {
		it.size += DecodedBytes
	}
	return it
}

// pageReader is Store.ReadQueue or Store.ListQueue.
type pageReader func(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error)

func (l *List) readUnread(read pageReader, after uint64, limit int) (items []*Item, err error) {
	for l.unread > 0 && len(items) == 0 && after < l.durable {
		for _, span := range l.skipped {
			if uint64(span.After) <= after {
				after = max(after, uint64(span.Until))
			}
		}
		page, err := read(l.Name, after+1, limit)
		if err != nil || len(page) == 0 {
			return nil, err
		}
		for _, s := range page {
			after = s.Seq
			if l.isPresent(s.Seq) {
				items = append(items, newStoredItem(s))
			}
		}
	}
	return items, nil
}

// Take removes an item that Front, Peek or Find has returned in this transaction. It stays on disk and in the counts until Delete.
func (l *List) Take(it *Item) {
	if l.countTaken() == 0 {
		l.lastTaken = 0
	}
	l.lastTaken = max(l.lastTaken, it.Seq)
	if l.head != nil && l.head.Seq == it.Seq {
		l.head = nil
	}
	if it.Seq > l.position {
		l.forgetIncoming(it.Seq)
		l.unread--
		l.skipped.Add(ticket.Span{After: ticket.Time(it.Seq - 1), Until: ticket.Time(it.Seq)})
		return
	}
	front := l.Front()
	copy(front[1:], front[:len(front)-len(l.FrontAfter(it.Seq-1))])
	l.front.PopFront()
	l.frontBytes -= it.size
}

// PutBack returns taken items to their places in the front.
func (l *List) PutBack(items []*Item) {
	for _, it := range items { // a pass may have missed them
		l.sweep.Add(it.Seq, it.Message.Expires)
	}
	all := slices.Concat(items, l.Front())
	slices.SortFunc(all, func(a, b *Item) int { return cmp.Compare(a.Seq, b.Seq) })
	l.front.Clear()
	l.frontBytes = 0
	for _, it := range all {
		l.push(it, chargedAsNew)
	}
}

// Delete deletes a taken item.
func (l *List) Delete(tx *txn.Tx, it *Item) {
	l.Uncount(it)
	if it.IsStored {
		tx.LazyBatch().Dequeue(l.Name, it.Seq)
	}
	if len(l.skipped) >= maxSkipped && l.leaving == nil {
		l.skipped, l.leaving = nil, l.skipped
		tx.OnDurable(func(*txn.Tx) { l.leaving = nil })
	}
}

// maxSkipped is the number of gaps among the unread items from which the list relies on the store to remember them.
const maxSkipped = 256

// Uncount is Delete for a list in another node's store, which must not be changed.
func (l *List) Uncount(it *Item) {
	l.Release(it)
	if it.IsStored {
		l.stored--
	}
	l.count--
	if l.count == 0 {
		l.bytes = 0
	}
	l.bytes = max(l.bytes-int64(it.size), 0)
}

// Drop deletes an empty list from the store.
func (l *List) Drop(tx *txn.Tx) {
	if l.isOnDisk {
		tx.LazyBatch().DeleteSession(l.Name)
	}
}
