package queue

import (
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file connects Queue.transfer to the clock and the store. The decisions are made in package transfer.

// DedupLimits limits the keys that a session keeps of received QoS 2 messages. The defaults are 256 messages for each of
// 8 node incarnations. The metric queue_given_forgotten shows when a limit was too low.
type DedupLimits = transfer.Limits

// transferEnv returns the time and the limits for a transition.
func (m *Manager) transferEnv() transfer.Env {
	now := m.started.Unix() + int64(time.Since(m.started)/time.Second) // a step of the wall clock must not end the protection of keys
	return transfer.Env{Limits: m.cfg.Dedup, Now: now, ProtectFor: int64(m.dedupTime / time.Second)}
}

// writeKey adds w to b. b is nil for a message that is not stored. q.mu is held.
func (q *Queue) writeKey(b *msgstore.Batch, w transfer.KeyWrite) {
	if w.Evict {
		q.m.dedupForgotten.Inc()
	}
	if b == nil || !w.Put {
		return
	}
	if w.Evict {
		b.DeleteDedupKeys(q.id, w.Evicted)
	}
	b.PutDedupKey(q.id, w.Slot, w.Key)
}

// writeKeyLater adds w to the next batch. q.mu is held.
func (q *Queue) writeKeyLater(w transfer.KeyWrite) {
	if w.Put {
		q.pending.corrections = append(q.pending.corrections, func(b *msgstore.Batch) { q.writeKey(b, w) })
	}
}

// saveUnconfirmed adds the record of the withheld messages to b. q.mu is held.
func (q *Queue) saveUnconfirmed(b *msgstore.Batch) {
	b.PutMeta(transfer.UnconfirmedKey(q.id), q.transfer.EncodeUnconfirmed())
}

// checkDuplicate reports whether the session has already received the message of d. It
// counts messages for which that is uncertain. q.mu is held.
func (q *Queue) checkDuplicate(d *Delivery) bool {
	if !d.MayRepeat || d.Message.QoS < 2 || d.QoS < 2 || d.Message.ID.IsZero() {
		return false
	}
	if _, has := q.m.destinations.findDestination(d.Message.ID, q.destinationOf(d.Group, d.Filter)); has && !d.Redispatched {
		return true
	}
	key := transfer.KeyOf(d.Message.ID, d.Group, d.Filter)
	verdict := q.transfer.Check(key, q.m.cfg.Dedup)
	switch verdict {
	case transfer.TooOld:
		q.m.dedupForgotten.Inc()
	case transfer.Duplicate:
		q.transfer.Repeat(key, q.m.transferEnv())
	case transfer.New:
	}
	return verdict == transfer.Duplicate
}

// isWaiting reports whether a message on disk that is not in flight will be sent: it is neither deleted nor withheld.
// Imported messages that are in flight may be missing from the window; Entry.State identifies them. q.mu is held.
func (q *Queue) isWaiting(seq uint64) bool {
	return !q.backlog.isDeleted(seq) && !q.transfer.IsWithheld(seq)
}

// countMessages returns the number of all messages for the client. q.mu is held.
func (q *Queue) countMessages() int {
	return q.backlog.len() + q.inflight.len() + q.transfer.CountWithheld()
}

// loadKeys reads the deduplication keys from the store. q.mu is held.
func (q *Queue) loadKeys() error {
	return q.m.cfg.Store.DedupKeys(q.id, func(slot uint16, k transfer.Key) bool {
		q.transfer.RestoreKey(slot, k)
		return true
	})
}

// loadUnconfirmed reads the record of the withheld messages from the store. q.mu is held.
func (q *Queue) loadUnconfirmed() error {
	var lists [][]uint64
	value, err := q.m.cfg.Store.Meta(transfer.UnconfirmedKey(q.id))
	if err == nil {
		lists, err = q.transfer.RestoreUnconfirmed(value)
	}
	if err != nil {
		return fmt.Errorf("could not read the list of unconfirmed queue transfers: %w", err)
	}
	messages, err := q.readLists(lists)
	if err != nil {
		return err
	}
	stored := make(map[uint64]bool, len(messages))
	for _, s := range messages {
		stored[s.Seq] = true
	}
	q.transfer.KeepWithheld(stored)
	return nil
}

// readLists calls readMessages for each list of sequence numbers.
func (q *Queue) readLists(lists [][]uint64) (all []Stored, err error) {
	for _, seqs := range lists {
		messages, err := q.readMessages(seqs)
		if err != nil {
			return nil, err
		}
		all = append(all, messages...)
	}
	return all, nil
}
