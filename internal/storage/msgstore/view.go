package msgstore

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// view is the pebbledb.Reader of a store with a journal. It shows the young parts of the queues as if they had been promoted, so the code
// that reads need not know where a message is.
//
// There are two limits. Young messages have no reference keys. And a scan includes young data only if it is a scan of headers, or stays
// within the messages, the inbound records or the notes of one queue.
type view struct {
	// mu guards young, and is locked while a write is applied to it and to db. It is never locked while the journal is written.
	mu    sync.RWMutex
	young *young.State
	db    pebbledb.Direct
}

// queueRangeBytes is the length of a result of appendQueueRange.
const queueRangeBytes = 9

func queueOf(key []byte) uint64 { return binary.BigEndian.Uint64(key[1:]) }

// Get implements pebbledb.Reader.
func (v *view) Get(key []byte) ([]byte, io.Closer, error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if found := v.findYoung(key); found != nil {
		return found, pebbledb.InMemory{}, nil
	}
	stored, closer, err := v.db.Get(key)
	if err == nil && key[0] == keyHeader {
		stored = addYoungToHeader(stored, v.young)
	}
	return stored, closer, err
}

// findYoung returns a young body, queue record or note, or nil. The caller has locked mu.
func (v *view) findYoung(key []byte) []byte {
	switch {
	case key[0] == keyMessage && len(key) == messageKeyBytes:
		id, _, _ := message.DecodeID(key[1:])
		return v.young.FindBody(id)
	case key[0] == keyQueue:
		if q := v.young.Find(queueOf(key)); q != nil {
			for it := range q.Range(keySeq(key), keySeq(key)+1, false) {
				return appendItem(nil, it, it.Size())
			}
		}
	case key[0] == keyNote:
		if q := v.young.Find(queueOf(key)); q != nil {
			return q.FindRecord(young.RecordKey{Kind: keyNote, Number: keySeq(key)})
		}
	}
	return nil
}

// addYoungToHeader returns an encoded header that also counts the young part of its queue. It leaves an invalid one as it is.
func addYoungToHeader(encoded []byte, state *young.State) []byte {
	h, err := decodeHeader(encoded)
	q := state.Find(h.queue)
	if err != nil || q == nil {
		return encoded
	}
	h.addYoung(q)
	return h.appendBinary(nil)
}

func (h *header) addYoung(q *young.Queue) {
	h.next = max(h.next, q.Next())
	if h.count == 0 && q.Len() > 0 {
		h.head = q.First()
	} else if h.count == 0 {
		h.head = h.next
	}
	h.count, h.bytes = h.count+uint64(q.Len()), h.bytes+uint64(q.Bytes())
}

// appendItem appends the queue record of a young item. size is that of its message if that is shared.
func appendItem(b []byte, it *young.Item, size int) []byte {
	r := record{shared: it.IsShared(), size: size, body: it.Embedded()}
	b = appendFormat(b, formatRecord, Position(it.Position))
	flagsAt := len(b)
	if r.shared {
		r.id = it.ID()
	}
	return r.appendMessage(append(b, it.Entry...), flagsAt)
}

type visitor = func(key, value []byte) (bool, error)

// Scan implements pebbledb.Reader. A scan of headers keeps the committer waiting, so it has to be short, and fn must not read.
func (v *view) Scan(lower, upper []byte, backwards bool, fn visitor) error {
	switch {
	case lower[0] == keyHeader:
		v.mu.RLock()
		defer v.mu.RUnlock()
		return v.db.Scan(lower, upper, backwards, func(key, value []byte) (bool, error) { return fn(key, addYoungToHeader(value, v.young)) })
	case lower[0] == keyQueue && len(lower) >= queueRangeBytes:
		return v.scanQueue(lower, upper, backwards, fn)
	case (lower[0] == keyInbound || lower[0] == keyNote) && len(lower) >= queueRangeBytes:
		return v.scanRecords(lower, upper, fn)
	}
	return v.db.Scan(lower, upper, backwards, fn)
}

// Each part of a scan of a queue copies twice as many young items as the one before, because the caller may stop at any time.
const firstPartItems, maxPartItems = 16, 1024

// scanQueue reads a queue in consecutive parts, each of which shows one moment. So it misses nothing that is promoted meanwhile.
func (v *view) scanQueue(lower, upper []byte, backwards bool, fn visitor) error {
	queue, from, below := queueOf(lower), uint64(0), uint64(math.MaxUint64)
	if len(lower) > queueRangeBytes {
		from = keySeq(lower)
	}
	if len(upper) > queueRangeBytes {
		below = keySeq(upper)
	}
	part := queuePart{queue: queue}
	for limit := firstPartItems; from < below; limit = min(2*limit, maxPartItems) {
		if err := v.readPart(&part, from, below, backwards, limit); err != nil {
			return err
		}
		isLast := len(part.items) < limit
		if more, err := part.visit(backwards, isLast, fn); !more || isLast {
			return err
		}
		if last := part.items[limit-1].Seq; backwards {
			below = last
		} else {
			from = last + 1
		}
	}
	return nil
}

// queuePart has the old records of a queue in some range, and the first young items in the direction of the scan.
type queuePart struct {
	queue      uint64
	old        *pebble.Iterator
	items      []young.Item
	key, value []byte
}

func (v *view) readPart(part *queuePart, from, below uint64, backwards bool, limit int) (err error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	part.items = part.items[:0]
	if q := v.young.Find(part.queue); q != nil {
		for it := range q.Range(from, below, backwards) {
			if part.items = append(part.items, *it); len(part.items) == limit {
				break
			}
		}
	}
	part.old, err = v.db.NewIter(&pebble.IterOptions{LowerBound: appendQueueKey(nil, part.queue, from), UpperBound: appendQueueKey(nil, part.queue, below)})
	return err
}

// visit calls fn in the order of the scan. The old records precede all young items, so a backward scan reaches them only in its last part.
func (part *queuePart) visit(backwards, isLast bool, fn visitor) (more bool, err error) {
	if !backwards {
		if more, err = pebbledb.Visit(part.old, false, fn); !more {
			return false, err
		}
		return part.visitItems(fn)
	}
	if more, err = part.visitItems(fn); !more || !isLast {
		return more, firstError(err, part.old.Close())
	}
	return pebbledb.Visit(part.old, true, fn)
}

func (part *queuePart) visitItems(fn visitor) (more bool, err error) {
	for i := range part.items {
		it := &part.items[i]
		part.key, part.value = appendQueueKey(part.key[:0], part.queue, it.Seq), appendItem(part.value[:0], it, it.Size())
		if more, err := fn(part.key, part.value); !more || err != nil {
			return false, err
		}
	}
	return true, nil
}

// scanRecords reads the inbound records or the notes of a queue, from a key on. A young one replaces the old one with its key.
func (v *view) scanRecords(lower, upper []byte, fn visitor) error {
	queue := queueOf(lower)
	var records []young.Record
	v.mu.RLock()
	if q := v.young.Find(queue); q != nil {
		records = q.ListRecords(func(k young.Kind, _ uint64) bool { return byte(k) == lower[0] })
	}
	old, err := v.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	v.mu.RUnlock()
	if err != nil {
		return err
	}
	// visitUpTo visits the young records up to a key, and reports whether that is one of them.
	visitUpTo := func(limit []byte) (isYoung, more bool, err error) {
		for more = true; len(records) > 0 && more && err == nil; records = records[1:] {
			key := appendRecordKey(nil, queue, records[0].RecordKey)
			if bytes.Compare(key, limit) > 0 {
				break
			}
			if isYoung = bytes.Equal(key, limit); bytes.Compare(key, lower) >= 0 {
				more, err = fn(key, records[0].Value)
			}
		}
		return isYoung, more, err
	}
	more, err := pebbledb.Visit(old, false, func(key, value []byte) (bool, error) {
		if isYoung, more, err := visitUpTo(key); isYoung || !more || err != nil {
			return more, err
		}
		return fn(key, value)
	})
	if more {
		_, _, err = visitUpTo(upper)
	}
	return err
}
