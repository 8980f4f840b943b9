package queue

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// unconfirmedImport is the last part that a source has handed over, as long as the source
// has not confirmed its deletion. If the session moves on and this node fails, the next
// owner gets the same part from that source. So the QoS 2 messages of the part are withheld
// here meanwhile. Guarded by Queue.mu.
//
// The exported fields are stored as JSON.
type unconfirmedImport struct {
	// Source is the node that handed over the part. It is 0 if the part was unconfirmed at
	// that node, too: then any other former owner may have the messages, or the information
	// that the client received them.
	Source message.NodeID
	Epoch  message.Epoch
	Seqs   []uint64 // sequence numbers of the messages in this queue; the backlog does not count them
}

func (q *Queue) unconfirmedKey() string { return "doubt/" + q.id.Key() }

// unconfirmedAt returns the unconfirmed import that contains sequence number seq, or nil.
// q.mu is held.
func (q *Queue) unconfirmedAt(seq uint64) *unconfirmedImport {
	for _, u := range q.handover.unconfirmed {
		if slices.Contains(u.Seqs, seq) {
			return u
		}
	}
	return nil
}

// isWaiting reports whether a message on disk that is not in flight will be sent: it is neither deleted
// nor withheld. Imported messages in flight may be missing in the window; Entry.State tells them. q.mu is held.
func (q *Queue) isWaiting(seq uint64) bool {
	return !q.backlog.isDeleted(seq) && q.unconfirmedAt(seq) == nil
}

// countWithheld returns the number of withheld messages. q.mu is held.
func (q *Queue) countWithheld() (n int) {
	for _, u := range q.handover.unconfirmed {
		n += len(u.Seqs)
	}
	return n
}

// countMessages returns the number of all messages for the client. q.mu is held.
func (q *Queue) countMessages() int {
	return q.backlog.len() + q.inflight.len() + q.countWithheld()
}

// addUnconfirmed records the messages of the part that b stores: seqs are not confirmed by
// this source, atSource were not confirmed when the source itself imported them. q.mu is held.
func (q *Queue) addUnconfirmed(b *msgstore.Batch, m ImportPart, seqs, atSource []uint64) {
	for _, u := range []*unconfirmedImport{{Source: m.Source, Epoch: m.Epoch, Seqs: seqs}, {Seqs: atSource}} {
		if len(u.Seqs) > 0 {
			q.handover.unconfirmed = append(q.handover.unconfirmed, u)
		}
	}
	if len(q.handover.unconfirmed) > 0 {
		q.saveUnconfirmed(b)
	}
}

// dropDuplicates deletes unconfirmed messages that the source of part h has as well: it
// hands them over itself, or knows that the client has received them. q.mu is held.
func (q *Queue) dropDuplicates(b *msgstore.Batch, h Part, m ImportPart) error {
	var atSource map[msgstore.DedupKey]bool
	for _, u := range q.handover.unconfirmed {
		if u.Source == m.Source && u.Epoch == m.Epoch {
			if m.From > 0 { // this source handed them over earlier in the same pull
				continue
			}
			u.Source, u.Epoch = 0, message.Epoch{}
		}
		if atSource == nil {
			atSource = h.sourceMessages()
		}
		list, err := q.readMessages(u.Seqs)
		if err != nil {
			return err
		}
		for _, s := range list {
			if !atSource[dedupRecord(s)] {
				continue
			}
			q.deleteStored(s.Seq)
			q.backlog.layoutVersion++
			q.recordElsewhere(b, s)
			delete(q.handover.importedIDs, dedupRecord(s))
			u.Seqs = slices.DeleteFunc(u.Seqs, func(seq uint64) bool { return seq == s.Seq })
		}
	}
	return nil
}

// sourceMessages returns the QoS 2 messages that the source of the part has, or that the
// client received there.
func (h Part) sourceMessages() map[msgstore.DedupKey]bool {
	list := make(map[msgstore.DedupKey]bool, len(h.DedupKeys)+len(h.Entries))
	for _, g := range h.DedupKeys {
		if g.Mark&keyElsewhere == 0 {
			list[g] = true
		}
	}
	for _, s := range h.Entries {
		if s.Entry.QoS == 2 {
			list[dedupRecord(s)] = true
		}
	}
	return list
}

// saveUnconfirmed adds the record of unconfirmed imports to b. q.mu is held.
func (q *Queue) saveUnconfirmed(b *msgstore.Batch) {
	if len(q.handover.unconfirmed) == 0 {
		b.PutMeta(q.unconfirmedKey(), nil)
		return
	}
	v, err := json.Marshal(unconfirmedRecord{unconfirmedFormat, q.handover.unconfirmed})
	if err != nil { // numbers only
		panic(err)
	}
	b.PutMeta(q.unconfirmedKey(), v)
}

// loadUnconfirmed reads the record of unconfirmed imports from the store. q.mu is held.
func (q *Queue) loadUnconfirmed() error {
	v, err := q.m.cfg.Store.Meta(q.unconfirmedKey())
	if err == nil && len(v) > 0 {
		q.handover.unconfirmed, err = parseUnconfirmed(v)
	}
	if err != nil {
		return fmt.Errorf("reading which messages another node may hand over again: %w", err)
	}
	for _, u := range q.handover.unconfirmed {
		list, err := q.readMessages(u.Seqs) // drop numbers whose message is gone, as another message may get them
		if err != nil {
			return err
		}
		u.Seqs = nil
		for _, s := range list {
			u.Seqs = append(u.Seqs, s.Seq)
		}
	}
	return nil
}

// unconfirmedRecord is the stored form of unconfirmed imports.
type unconfirmedRecord struct {
	Format int
	Doubts []*unconfirmedImport
}

const unconfirmedFormat = 1

func parseUnconfirmed(v []byte) ([]*unconfirmedImport, error) {
	var n unconfirmedRecord
	if err := json.Unmarshal(v, &n); err != nil {
		return nil, err
	}
	if n.Format != unconfirmedFormat {
		return nil, fmt.Errorf("format %d is not known", n.Format)
	}
	if slices.Contains(n.Doubts, nil) {
		return nil, errors.New("an entry is missing")
	}
	return n.Doubts, nil
}

// DeliverWithheld adds the withheld messages of a source to the backlog if deleted returns true: the
// source has deleted the messages that it handed over, or is not a source any more. Source 0
// stands for all sources: if none is left, the memory for duplicates between them is freed.
func (m *Manager) DeliverWithheld(id message.SessionID, deleted func(source message.NodeID, epoch message.Epoch) bool) error {
	q := m.Get(id)
	if q == nil || !q.stored {
		return nil
	}
	var err error
	added := false
	q.commit(func(b *msgstore.Batch) func(error) {
		if err = q.loadExtent(); err != nil || q.closed {
			return nil
		}
		if deleted(0, message.Epoch{}) {
			q.handover.importedIDs = nil
			q.dedup.unpinKeys(q.m.keepUntil())
		}
		for _, u := range q.handover.unconfirmed {
			if deleted(u.Source, u.Epoch) {
				added = true
				for _, seq := range u.Seqs {
					q.backlog.insertStored(seq)
				}
				u.Seqs = nil
			}
		}
		if added {
			q.handover.unconfirmed = slices.DeleteFunc(q.handover.unconfirmed, func(u *unconfirmedImport) bool { return u.Seqs == nil })
			q.saveUnconfirmed(b)
		}
		return nil // after a crash the source is asked again
	})
	if added {
		q.wakeConsumer()
	}
	return err
}
