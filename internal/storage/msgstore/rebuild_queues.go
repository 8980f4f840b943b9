package msgstore

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// This file makes the records of a rebuilt database agree with each other.

// restoreQueues derives headers and references from the queue records, and deletes the records that no header leads to.
func (r *rebuild) restoreQueues() error {
	for _, kind := range []byte{keyRef, keyPurge} {
		if err := r.out.DeleteRange(pebbledb.Range{Lower: []byte{kind}, Upper: []byte{kind + 1}}); err != nil {
			return err
		}
	}
	queues, next := map[uint64]bool{}, uint64(1)
	err := each(r.db, []byte{keyHeader}, []byte{keyHeader + 1}, func(key, v []byte) (bool, error) {
		sid, keyErr := parseSessionKey(key)
		h, err := decodeHeader(v)
		if err = firstError(keyErr, err); err != nil {
			return false, err
		}
		if queues[h.queue] { // the deletion of a renamed header is lost
			return true, r.out.Delete(key)
		}
		queues[h.queue], next = true, max(next, h.queue+1)
		return true, r.restoreQueue(sid, h)
	})
	for _, kind := range []byte{keyInbound, keyDedup, keyQueue, keyFilter, keyNote} {
		err = firstError(err, each(r.db, []byte{kind}, []byte{kind + 1}, func(key, _ []byte) (bool, error) {
			if queues[keySeq(key[:9])] {
				return true, nil
			}
			return true, r.out.Delete(key)
		}))
	}
	err = firstError(err, r.out.Set([]byte(upgradeKey), nil)) // the replica may have had an older format
	key := appendName(nil, keyStore, storeQueue)
	stored, readErr := value(r.db, key)
	return firstError(err, readErr, r.out.Set(key, binary.BigEndian.AppendUint64(nil, max(next, keySeq(stored)))))
}

func (r *rebuild) restoreQueue(sid message.SessionID, stored header) error {
	h, prefix := stored, appendQueueRange(nil, keyQueue, stored.queue)
	h.head, h.count, h.bytes = h.next, 0, 0
	err := each(r.db, prefix, after(prefix), func(key, v []byte) (bool, error) {
		rec, err := decodeRecord(v)
		if err != nil {
			return false, err
		}
		if isKept, err := r.isDeliverable(key, &rec); err != nil || !isKept {
			return true, firstError(err, r.out.Delete(key))
		}
		seq := keySeq(key)
		h.head, h.next, h.count, h.bytes = min(h.head, seq), max(h.next, seq+1), h.count+1, h.bytes+uint64(rec.size)
		if !rec.shared {
			return true, nil
		}
		return true, r.out.Set(appendRefKey(nil, rec.id, h.queue, seq), nil)
	})
	if err != nil {
		return err
	}
	r.hasMismatch = r.hasMismatch || h.count != stored.count || h.bytes != stored.bytes || h.head < stored.head
	if h.count < stored.count {
		r.lost += stored.count - h.count
		kind, name := "client", sid.String()
		if IsInternal(sid) {
			kind, name = "queue", strings.TrimSpace(strings.ReplaceAll(name, "\x00", " "))
		}
		r.log.Error("queued messages are lost because of a damaged file", kind, name, "messages", stored.count-h.count)
	}
	if h.count > 0 && !IsInternal(sid) {
		err = r.restoreSession(sid)
	}
	return firstError(err, r.out.Set(appendSessionKey(nil, keyHeader, sid), h.appendBinary(nil)))
}

// isDeliverable reports whether a queue record has its message, and is not known to have been consumed.
func (r *rebuild) isDeliverable(key []byte, rec *record) (bool, error) {
	if r.isReplicaIntact && rec.position <= r.replica.Position() && r.mayLack(key) { // its deletion may be lost
		if v, err := value(r.copied, key); v == nil {
			return false, err
		}
	}
	if !rec.shared {
		return true, nil
	}
	return hasWholeBody(r.db, rec.id)
}

func (r *rebuild) mayLack(key []byte) bool { return r.mayLackAnyKey() || r.salvage.IsInHole(key) }

// restoreSession replaces a lost session record, without which nobody would read the queue.
func (r *rebuild) restoreSession(sid message.SessionID) error {
	key := appendSessionKey(nil, keySession, sid)
	if v, err := value(r.db, key); err != nil || v != nil || !r.mayLack(key) {
		return err
	}
	rec := message.SessionRecord{ID: sid, Expiry: message.NeverExpires, HasDefaultExpiry: true, InGroups: true}
	return r.out.Set(key, rec.AppendBinary(nil))
}

// deleteUnreferenced deletes the shared messages that are in no queue, with their parts.
func (r *rebuild) deleteUnreferenced() error {
	return each(r.db, []byte{keyMessage}, []byte{keyMessage + 1}, func(key, _ []byte) (bool, error) {
		prefix := bytes.Clone(key[:messageKeyBytes])
		prefix[0] = keyRef
		if ref, err := findKey(r.db, prefix); err != nil || ref != nil {
			return true, err
		}
		return true, r.out.Delete(key)
	})
}
