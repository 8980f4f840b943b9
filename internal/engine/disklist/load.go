package disklist

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// CanLoad reports whether items follow the front, and Load may begin to read them.
func (l *List) CanLoad() bool { return l.unread > 0 && !l.isFull() && !l.IsFetching() }

// Load reads further items into the front, and reports whether any have arrived. If the list has to wait for its turn or for large
// messages, onReady is called later.
func (l *List) Load() (bool, error) { return l.LoadAtMost(PageSize) }

// LoadAtMost is Load with a limit for the number of items.
func (l *List) LoadAtMost(limit int) (hasRead bool, err error) {
	if l.failure != nil { // another fetch at once would fail for ever without a pause
		err, l.failure = l.failure, nil
		return false, err
	}
	if !l.CanLoad() {
		return false, nil
	}
	if isTurn, err := l.takeTurn(); !isTurn {
		return false, err
	}
	l.skipped = slices.DeleteFunc(l.skipped, func(s ticket.Span) bool { return uint64(s.Until) <= l.position })
	page, err := l.readUnread(l.store.ListQueue, l.position, min(l.choosePageSize(), limit))
	for i, it := range page {
		if i > 0 && !l.IsBelowItsPart() { // the items are larger than the mean
			break
		}
		l.chargeItem(it, chargedAsLoaded)
		l.incoming = append(l.incoming, it)
	}
	before := l.position
	l.admitIncoming(l.store.FindLoaded)
	if len(l.incoming) > 0 {
		l.startFetch()
	}
	return l.position > before, err
}

// choosePageSize returns the number of items that probably fit into the part of the list, and at least 1.
func (l *List) choosePageSize() int {
	if !l.IsBelowItsPart() {
		return 1
	}
	meanSize := itemBytes + int(l.bytes/int64(l.count))
	return min(1+(l.memory.part()-l.charged)/meanSize, PageSize)
}

// Head describes the first item without reading its payload. It returns nil if there is none, or it is not durable yet. The caller must
// not take the item. Its message has an ID, and an expiry if that is known.
func (l *List) Head() (*Item, error) {
	if l.front.Len() > 0 {
		return l.front.Front(), nil
	}
	if l.head != nil {
		return l.head, nil
	}
	page, err := l.readUnread(l.store.ListQueue, l.position, 1)
	if len(page) > 0 {
		l.head = describe(page[0])
	}
	return l.head, err
}

// HidesExpiry reports whether the first item may expire although Head does not show it.
func (l *List) HidesExpiry() bool {
	mayExpire := l.sweep.MayExpire()
	return mayExpire && l.front.Len() == 0 && l.head != nil && !l.head.Omitted.IsZero()
}

// describe returns a copy that does not keep the payload in memory.
func describe(it *Item) *Item {
	head := &Item{Stored: it.Stored, IsStored: true}
	head.Message = &message.Message{ID: it.messageID()}
	if it.Message != nil {
		head.Message.Expires = it.Message.Expires
	}
	return head
}

// Trim gives back the memory beyond twice the list's part, and lets the next list read. The owner has to call it whenever it has
// finished its work on the list, and so after each call of onReady. Items from Front and Peek are invalid afterwards.
func (l *List) Trim(tx *txn.Tx) {
	if l.front.Len() > 0 && l.memory.part() < maxLoadedBytes {
		l.unloadDownTo(2 * l.memory.part())
	}
	l.memory.passTurn(tx, l)
}

// Unload removes the items from the front that can be read again. It suits a list from which nothing will be taken for some time.
func (l *List) Unload() { l.unloadDownTo(0) }

// unloadDownTo turns items at the end of the front into unread ones, until the list holds at most the given size.
func (l *List) unloadDownTo(bytes int) {
	if l.IsFetching() { // the incoming items follow the present front
		return
	}
	for l.charged > bytes && l.front.Len() > 0 && l.canUnload(l.front.Back()) {
		it := l.front.PopBack()
		if it.Seq < l.position { // the items in between were taken, and the store may still have them
			l.skipped.Add(ticket.Span{After: ticket.Time(it.Seq), Until: ticket.Time(l.position)})
		}
		l.position, l.head = it.Seq-1, nil
		l.frontBytes -= it.size
		l.unread++
		l.Release(it)
		if l.front.Len() == 0 {
			l.head = describe(it)
			l.front.Trim()
		}
	}
}

// canUnload reports whether an item can be read again, and follows all items that PutBack may return to the front.
func (l *List) canUnload(it *Item) bool {
	canBeReadAgain := it.IsStored && it.IsReady() && it.Done == nil
	return canBeReadAgain && (l.countTaken() == 0 || it.Seq > l.lastTaken)
}

// countTaken returns the number of items that are taken and not yet deleted.
func (l *List) countTaken() int { return l.count - l.front.Len() - l.unread }

// Abandon stops counting the front of a list that is no longer used, although it has items.
func (l *List) Abandon() {
	l.dropIncoming()
	for _, it := range l.Front() {
		l.Release(it)
	}
}

// Large messages are read outside of the transaction lock. Load lists their entries under the lock and counts their size. One goroutine
// for each Memory then reads the messages, and adds the items to their fronts in a later transaction.

// maxFetchBytes limits what is read before the lists get it.
const maxFetchBytes = 4 * msgstore.PageBytes

// fetch is a request of a list for the messages that its next items lack.
type fetch struct {
	list    *List
	missing []message.Reference
}

// fetched are the messages of some fetches. A stand-in's store has the same message for an ID as this node's.
type fetched map[message.ID]*message.Message

// IsFetching reports whether Load has begun to read further items. onReady follows.
func (l *List) IsFetching() bool { return l.fetch != nil }

// startFetch reads the messages of l.incoming.
func (l *List) startFetch() {
	l.fetch = &fetch{list: l}
	for _, it := range l.incoming {
		if it.Message == nil {
			l.fetch.missing = append(l.fetch.missing, it.Omitted)
		}
	}
	m := l.memory
	m.fetches.Push(l.fetch)
	if !m.isFetching {
		m.isFetching = true
		go m.runFetches()
	}
}

// runFetches ends when no fetch is left. A closed store fails them at once.
func (m *Memory) runFetches() {
	var batch []*fetch
	m.txns.Do(func(*txn.Tx) { batch = m.takeFetches() })
	for len(batch) > 0 {
		messages, failures := fetched{}, make([]error, len(batch))
		for i, f := range batch {
			failures[i] = messages.read(f.list.store, f.missing)
		}
		m.txns.Do(func(tx *txn.Tx) {
			for i, f := range batch {
				f.list.finishFetch(tx, messages, failures[i])
			}
			batch = m.takeFetches()
		})
	}
}

func (m *Memory) takeFetches() (batch []*fetch) {
	isCounted := map[message.ID]bool{}
	for bytes := 0; m.fetches.Len() > 0 && bytes < maxFetchBytes; {
		f := m.fetches.PopFront()
		for _, r := range f.missing {
			if !isCounted[r.ID] {
				isCounted[r.ID], bytes = true, bytes+r.Size
			}
		}
		batch = append(batch, f)
	}
	m.isFetching = len(batch) > 0
	return batch
}

// read adds the messages that the store still has.
func (f fetched) read(store Store, missing []message.Reference) (err error) {
	store.ReadNeighbors(missing, f)
	for _, r := range missing {
		if f[r.ID] == nil {
			f[r.ID], err = store.ReadMessage(r.ID)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *List) finishFetch(tx *txn.Tx, messages fetched, failure error) {
	l.fetch = nil
	l.admitIncoming(func(id message.ID) *message.Message { return messages[id] })
	if len(l.incoming) > 0 {
		l.failure = failure
		if failure == nil {
			l.failure = fmt.Errorf("reading queue: %w: message %s is missing", msgstore.ErrCorrupt, l.incoming[0].Omitted.ID)
		}
		l.dropIncoming()
	}
	l.onReady(tx)
}

// admitIncoming moves items from l.incoming to the front, up to the first whose message find does not return.
func (l *List) admitIncoming(find func(message.ID) *message.Message) {
	for len(l.incoming) > 0 {
		it := l.incoming[0]
		if it.Message == nil {
			msg := find(it.Omitted.ID)
			if msg == nil {
				return
			}
			l.Release(it) // its size changes
			it.Message, it.Omitted = msg, message.Reference{}
			it.size = msg.Size()
		}
		l.push(it, chargedAsLoaded)
		l.position, l.head = it.Seq, nil
		l.unread--
		l.incoming = l.incoming[1:]
	}
	l.incoming = nil
}

func (l *List) dropIncoming() {
	for _, it := range l.incoming {
		l.Release(it)
	}
	l.incoming = nil
}

// forgetIncoming is called for an unread item that is taken.
func (l *List) forgetIncoming(seq uint64) {
	if i := slices.IndexFunc(l.incoming, func(it *Item) bool { return it.Seq == seq }); i >= 0 {
		l.Release(l.incoming[i])
		l.incoming = slices.Delete(l.incoming, i, i+1)
	}
}

// WithPage runs fn in a transaction, after it has read the large messages of Peek(after, limit) outside of one. The store gives Peek the
// same copies. It must be called outside of a transaction.
func (l *List) WithPage(after uint64, limit int, fn func(*txn.Tx)) {
	var missing []message.Reference
	l.memory.txns.Do(func(*txn.Tx) {
		page, _ := l.PeekEntries(after, limit) // Peek meets the same error
		for _, it := range page {
			if it.Message == nil {
				missing = append(missing, it.Omitted)
			}
		}
	})
	messages := fetched{}
	_ = messages.read(l.store, missing)
	l.memory.txns.Do(fn)
	runtime.KeepAlive(messages)
}
