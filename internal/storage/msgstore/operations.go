package msgstore

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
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
		in.records.Set(appendSessionKey(in.key[:0], keySession, o.sid), o.data)
	case opPutWill:
		in.records.Set(appendSessionKey(in.key[:0], keyWill, o.sid), o.data)
	case opDeleteWill:
		in.records.Delete(appendSessionKey(in.key[:0], keyWill, o.sid))
	case opPutRecord:
		in.putRecord(o)
	default:
		return fmt.Errorf("unknown operation %d", o.kind)
	}
	return nil
}

func (in *instance) putRecord(o *op) {
	if in.key = append(in.key[:0], o.name...); o.data == nil {
		in.records.Delete(in.key)
	} else {
		in.records.Set(in.key, o.data)
	}
}

func (in *instance) enqueue(o *op) error {
	h, err := in.header(o.sid, true)
	if err != nil {
		return err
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
	if h.count == 0 || o.seq < h.head {
		h.head = o.seq
	}
	h.next = max(h.next, o.seq+1)
	h.count++
	h.bytes += uint64(r.size)
	in.touch(h)
	in.records.InsertWithHint(in.encodeRecord(h.queue, o.seq, &r))
	return nil
}

// encodeRecord returns a queue record, and the offset of its message in the value. They are valid until the next call.
func (in *instance) encodeRecord(queue, seq uint64, r *record) (key, value []byte, messageAt int) {
	in.key, in.val = appendQueueKey(in.key[:0], queue, seq), r.appendEntry(in.val[:0])
	messageAt = len(in.val)
	in.val = r.appendMessage(in.val)
	return in.key, in.val, messageAt
}

func (in *instance) dequeue(o *op) error {
	h, err := in.header(o.sid, false)
	if err != nil || h == nil || o.seq >= h.next {
		return err
	}
	return in.remove(h, o.seq)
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
		in.records.Delete(in.key)
	} else {
		in.records.DeleteSized(in.key, r.size)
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
	if err != nil || h == nil || o.seq >= h.next {
		return err
	}
	r, exists, err := in.findRecord(h.queue, o.seq)
	if err != nil || !exists {
		return err
	}
	r.entry = *o.entry
	in.records.SetWithHint(in.encodeRecord(h.queue, o.seq, &r))
	return nil
}

func (in *instance) inbound(o *op) error {
	put := o.kind == opPutInbound
	h, err := in.header(o.sid, put)
	if err != nil || h == nil {
		return err
	}
	in.key = appendInboundKey(in.key[:0], h.queue, uint16(o.seq))
	if !put {
		delete(h.openIDs.known, uint16(o.seq))
		in.records.Delete(in.key)
		return nil
	}
	in.val = appendInbound(in.val[:0], o.flags, o.id, o.sum)
	isNew, err := in.addOpenID(h, uint16(o.seq))
	if isNew {
		in.records.Insert(in.key, in.val)
	} else {
		in.records.Set(in.key, in.val)
	}
	return err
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
			in.records.Delete(in.key)
			continue
		}
		s.Filter = "" // it is the key
		in.val = s.AppendBinary(append(in.val[:0], formatSubscription))
		in.records.Set(in.key, in.val)
	}
	return nil
}

// deleteSession forgets the session at once; its queue, which no key leads to
// any more, is left to purge.
func (in *instance) deleteSession(sid message.SessionID) error {
	in.key = appendSessionKey(in.key[:0], keySession, sid)
	in.records.Delete(in.key)
	h, err := in.header(sid, false)
	if err != nil || h == nil {
		return err
	}
	in.touch(h)
	h.exists = false
	in.dropped = append(in.dropped, h.queue)
	in.records.Set(appendQueueRange(nil, keyPurge, h.queue), nil)
	return nil
}
