package msgstore

import (
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// opKind distinguishes the operations of a batch.
type opKind byte

const (
	opEnqueue opKind = iota + 1
	opReinsert
	opDequeue
	opSetEntry
	opPutInbound
	opDeleteInbound
	opPutSession
	opDeleteSession
	opPutWill
	opDeleteWill
	opPutRecord
	opPutSubscriptions
	opDeleteSubscriptions
	opPutNote
)

// op is one operation; which fields count depends on kind.
type op struct {
	kind  opKind
	flags byte   // of an inbound record
	sum   uint32 // of an inbound record
	sid   message.SessionID
	seq   uint64 // sequence, or packet id
	msg   *message.Message
	entry *Entry // in Batch.entries
	id    message.ID
	name  string // the key of opPutRecord
	data  []byte
	at    Position // of opReinsert
}

// opCost is added to Config.PendingBytes for each operation, besides its data: the memory of a
// batch with one operation, as most are, with its callback.
const opCost = 512

// Batch collects changes that become durable together or not at all. It is
// filled by one goroutine and must not be touched after Commit. Nothing is
// copied: messages, entries and byte slices must not change afterwards.
type Batch struct {
	ops     []op
	entries []Entry // apart from ops, because they are large and most operations have none
	bytes   int64
	grows   bool // adds data: refused while the disk is nearly full
	// isLazy: see SetLazy.
	isLazy      bool
	seals       bool // see Store.Seal
	flushes     bool // see Store.flushBuffer
	isSubmitted bool // by Store.Submit, not by Commit
	done        func(error)
	at          time.Time // of Commit
}

var unusedBatches = sync.Pool{New: func() any { return new(Batch) }}

// NewBatch returns an empty batch.
func (s *Store) NewBatch() *Batch { return unusedBatches.Get().(*Batch) }

// maxKeptOps limits the memory that an unused batch keeps.
const maxKeptOps = 256

// free lets NewBatch return the batch again.
func (b *Batch) free() {
	if cap(b.ops) <= maxKeptOps {
		clear(b.ops)
		clear(b.entries)
		*b = Batch{ops: b.ops[:0], entries: b.entries[:0]}
		unusedBatches.Put(b)
	}
}

// Grow reserves memory for n more operations.
func (b *Batch) Grow(n int) { b.ops = slices.Grow(b.ops, n) }

// SetLazy lets the batch wait up to lazyDelay for another one, so that it needs no fsync of its own. It is for
// changes that nobody waits for.
func (b *Batch) SetLazy() { b.isLazy = true }

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.ops) }

// Bytes returns the size that counts for Config.PendingBytes.
func (b *Batch) Bytes() int64 { return b.bytes }

func (b *Batch) add(o op, size int, grows bool) {
	b.ops = append(b.ops, o)
	b.bytes += int64(size) + opCost
	b.grows = b.grows || grows
}

// addEntry returns a copy of e that is valid until the batch is freed.
func (b *Batch) addEntry(e *Entry) *Entry {
	b.entries = append(b.entries, *e)
	return &b.entries[len(b.entries)-1]
}

// Enqueue puts m at seq of the session's queue, and replaces an existing one. The message is stored
// once for all queues.
func (b *Batch) Enqueue(sid message.SessionID, seq uint64, m *message.Message, e Entry) {
	b.add(op{kind: opEnqueue, sid: sid, seq: seq, msg: m, entry: b.addEntry(&e)}, m.Size(), true)
}

// Dequeue removes seq from the session's queue, and the message with its last
// reference. An absent seq is no error.
func (b *Batch) Dequeue(sid message.SessionID, seq uint64) {
	b.add(op{kind: opDequeue, sid: sid, seq: seq}, 0, false)
}

// SetEntry replaces the entry at seq and keeps its message. An absent seq is
// no error: it was dequeued meanwhile.
func (b *Batch) SetEntry(sid message.SessionID, seq uint64, e Entry) {
	b.add(op{kind: opSetEntry, sid: sid, seq: seq, entry: b.addEntry(&e)}, 0, false)
}

// PutInbound notes that the client has sent a QoS 2 PUBLISH under packetID,
// until DeleteInbound.
func (b *Batch) PutInbound(sid message.SessionID, packetID uint16, in Inbound) {
	b.add(op{kind: opPutInbound, sid: sid, seq: uint64(packetID), id: in.ID, flags: in.flags(), sum: in.Sum}, 0, false)
}

// DeleteInbound forgets packetID: PUBREL was received.
func (b *Batch) DeleteInbound(sid message.SessionID, packetID uint16) {
	b.add(op{kind: opDeleteInbound, sid: sid, seq: uint64(packetID)}, 0, false)
}

// PutSession writes the session's record.
func (b *Batch) PutSession(r *message.SessionRecord) {
	b.add(op{kind: opPutSession, sid: r.ID, data: r.AppendBinary(nil)}, 0, false)
}

// PutSubscriptions writes subscriptions of the session, replacing those with the same filters.
func (b *Batch) PutSubscriptions(sid message.SessionID, subs []message.Subscription) {
	if len(subs) == 0 {
		return
	}
	var data []byte
	for _, s := range subs {
		data = s.AppendBinary(data)
	}
	b.add(op{kind: opPutSubscriptions, sid: sid, data: data}, len(data), false)
}

// DeleteSubscriptions deletes the subscriptions of the session with these filters.
func (b *Batch) DeleteSubscriptions(sid message.SessionID, filters []string) {
	if len(filters) == 0 {
		return
	}
	var data []byte
	for _, f := range filters {
		data = message.Subscription{Filter: f}.AppendBinary(data)
	}
	b.add(op{kind: opDeleteSubscriptions, sid: sid, data: data}, len(data), false)
}

// DeleteSession drops the session's record, subscriptions, queue and inbound packet ids. The
// will stays: it is due after the session ended. The call costs the same for
// any length of queue; the space is freed in the background.
func (b *Batch) DeleteSession(sid message.SessionID) {
	b.add(op{kind: opDeleteSession, sid: sid}, 0, false)
}

// PutWill stores the session's will in the caller's format.
func (b *Batch) PutWill(sid message.SessionID, will []byte) {
	b.add(op{kind: opPutWill, sid: sid, data: will}, len(will), false)
}

// DeleteWill removes the session's will.
func (b *Batch) DeleteWill(sid message.SessionID) {
	b.add(op{kind: opDeleteWill, sid: sid}, 0, false)
}

// PutMeta stores v under key; a nil v deletes the key.
func (b *Batch) PutMeta(key string, v []byte) {
	b.add(op{kind: opPutRecord, name: string(keyMeta) + key, data: v}, len(v), false)
}
