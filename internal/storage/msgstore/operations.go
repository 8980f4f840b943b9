package msgstore

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// operation translates one operation of a batch into writes of records.
func (in *instance) operation(o *op) error {
	switch o.kind {
	case opEnqueue, opReinsert:
		return in.enqueue(o)
	case opDequeue:
		return in.dequeue(o)
	case opSetEntry:
		return in.setEntry(o)
	case opPutNote:
		return in.putNote(o)
	case opPutInbound, opDeleteInbound:
		return in.inbound(o)
	case opDeleteSession:
		return in.deleteSession(o.sid)
	case opPutSubscriptions, opDeleteSubscriptions:
		return in.subscriptions(o)
	case opPutSession:
		in.path.Set(appendSessionKey(in.key[:0], keySession, o.sid), o.data)
	case opPutWill:
		in.path.Set(appendSessionKey(in.key[:0], keyWill, o.sid), o.data)
	case opDeleteWill:
		in.path.Delete(appendSessionKey(in.key[:0], keyWill, o.sid))
	case opPutRecord:
		in.putRecord(o)
	default:
		return fmt.Errorf("unknown operation %d", o.kind)
	}
	return nil
}

func (in *instance) putRecord(o *op) {
	if in.key = append(in.key[:0], o.name...); o.data == nil {
		in.path.Delete(in.key)
	} else {
		in.path.Set(in.key, o.data)
	}
}

// isYoung reports whether a sequence belongs to the young part of a queue, whether or not that has a message there.
func (in *instance) isYoung(h *cachedHeader, seq uint64) bool {
	return in.journal != nil && seq >= h.next
}

func (in *instance) enqueue(o *op) error {
	h, err := in.header(o.sid, true)
	if err != nil {
		return err
	}
	if in.isYoung(h, o.seq) && !in.journal.prefersKeys(h, o.msg) {
		in.journal.enqueue(h, o)
		return nil
	}
	if o.seq < h.next { // may replace a record
		if err := in.remove(h, o.seq); err != nil {
			return err
		}
	}
	r, err := in.place(o, h.queue)
	if err != nil {
		return err
	}
	if r.entry, r.position = *o.entry, in.position; o.kind == opReinsert {
		r.position = o.at
	}
	in.val = r.appendBinary(in.val[:0])
	in.insertRecord(h, o.seq, r.size)
	return nil
}

// insertRecord writes in.val as a new queue record, whose message has some size.
func (in *instance) insertRecord(h *cachedHeader, seq uint64, size int) {
	if h.count == 0 || seq < h.head {
		h.head = seq
	}
	h.next = max(h.next, seq+1)
	h.count++
	h.bytes += uint64(size)
	in.touch(h)
	in.key = appendQueueKey(in.key[:0], h.queue, seq)
	in.path.Insert(in.key, in.val)
}

func (in *instance) dequeue(o *op) error {
	switch h, err := in.header(o.sid, false); {
	case err != nil || h == nil:
		return err
	case in.isYoung(h, o.seq):
		in.journal.operations.Dequeue(in.journal.refer(h), o.seq)
	case o.seq < h.next:
		return in.remove(h, o.seq)
	}
	return nil
}

// remove deletes the record at seq, if there is one, and lets go of its
// message.
func (in *instance) remove(h *cachedHeader, seq uint64) error {
	r, exists, err := in.findRecord(h.queue, seq)
	if err != nil || !exists {
		return err
	}
	in.key = appendQueueKey(in.key[:0], h.queue, seq)
	if r.shared {
		in.path.Delete(in.key)
	} else {
		in.path.DeleteSized(in.key, r.size)
	}
	h.count -= min(h.count, 1)
	h.bytes -= min(h.bytes, uint64(r.size))
	switch {
	case h.count == 0:
		h.head = h.next
	case seq == h.head:
		h.head++
	default:
		h.stray++
	}
	in.touch(h)
	return in.letGo(&r, h.queue, seq)
}

func (in *instance) setEntry(o *op) error {
	h, err := in.header(o.sid, false)
	switch {
	case err != nil || h == nil:
		return err
	case in.isYoung(h, o.seq):
		in.val = o.entry.appendBinary(in.val[:0])
		in.journal.operations.SetEntry(in.journal.refer(h), o.seq, in.val)
		return nil
	}
	r, exists, err := in.findRecord(h.queue, o.seq)
	if err != nil || !exists {
		return err
	}
	r.entry = *o.entry
	in.val = r.appendBinary(in.val[:0])
	in.path.Set(appendQueueKey(in.key[:0], h.queue, o.seq), in.val)
	return nil
}

func (in *instance) inbound(o *op) error {
	h, err := in.header(o.sid, o.kind == opPutInbound)
	if err != nil || h == nil {
		return err
	}
	k := young.RecordKey{Kind: keyInbound, Number: o.seq}
	if o.kind == opPutInbound {
		in.val = appendInbound(in.val[:0], o.flags, o.id, o.sum)
		in.putQueueRecord(h, k, in.val)
		return nil
	}
	hasKey := true
	if in.journal != nil {
		hasKey, err = in.journal.isInboundStored(h, uint16(o.seq))
		delete(h.storedInbound, uint16(o.seq))
	}
	in.deleteQueueRecord(h, k, hasKey)
	return err
}

// putQueueRecord writes an inbound record or a note.
func (in *instance) putQueueRecord(h *cachedHeader, k young.RecordKey, value []byte) {
	if in.journal != nil {
		in.journal.operations.Put(in.journal.refer(h), k, value)
		return
	}
	in.path.Set(appendRecordKey(in.key[:0], h.queue, k), value)
}

// deleteQueueRecord reverses putQueueRecord. The record may be young, and may have a key too.
func (in *instance) deleteQueueRecord(h *cachedHeader, k young.RecordKey, mayHaveKey bool) {
	if in.journal != nil {
		in.journal.operations.Remove(in.journal.refer(h), k)
	}
	if mayHaveKey {
		in.path.Delete(appendRecordKey(in.key[:0], h.queue, k))
	}
}

// subscriptions writes or deletes the record of each subscription in o.
func (in *instance) subscriptions(o *op) error {
	put := o.kind == opPutSubscriptions
	h, err := in.header(o.sid, put)
	if err != nil || h == nil {
		return err
	}
	for rest := o.data; len(rest) > 0; {
		var s message.Subscription
		if s, rest, err = message.DecodeSubscription(rest); err != nil {
			return err
		}
		in.key = append(appendQueueRange(in.key[:0], keyFilter, h.queue), s.Filter...)
		if !put {
			in.path.Delete(in.key)
			continue
		}
		s.Filter = "" // it is the key
		in.val = s.AppendBinary(append(in.val[:0], formatSubscription))
		in.path.Set(in.key, in.val)
	}
	return nil
}

// deleteSession forgets the session at once; its queue, which no key leads to
// any more, is left to purge.
func (in *instance) deleteSession(sid message.SessionID) error {
	in.key = appendSessionKey(in.key[:0], keySession, sid)
	in.path.Delete(in.key)
	h, err := in.header(sid, false)
	if err != nil || h == nil {
		return err
	}
	if in.journal != nil {
		in.journal.operations.Drop(in.journal.refer(h))
	}
	in.touch(h)
	h.exists, h.note, h.ref, h.hasNewItem = false, pendingNote{}, 0, false
	in.dropped = append(in.dropped, h.queue)
	in.path.Set(appendQueueRange(nil, keyPurge, h.queue), nil)
	return nil
}
