package disklist

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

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
