package msgstore

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/journal"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// This file adds the content of a journal to a rebuilt database, which has everything under keys, and gets a new journal when it is opened.

// salvagedJournal is the result of replaying the readable records of a journal. It is zero if there is no journal.
type salvagedJournal struct {
	young *young.State
	// batches are the keys that the tables lack, in order.
	batches [][]byte
	// removed are the keys of the young messages and records that have been deleted. A replica that is behind may still have them.
	removed [][]byte
}

// readJournal sets r.journal, and r.lineage if the journal has one. It reports whether it does.
func (r *rebuild) readJournal(dir string, mark journalMark) (hasLineage bool, err error) {
	found := &r.journal
	found.young = young.NewState()
	found.young.OnRemove = func(queue uint64, k young.RecordKey) {
		if k.Kind == 0 {
			found.removed = append(found.removed, appendQueueKey(nil, queue, k.Number))
		} else {
			found.removed = append(found.removed, appendRecordKey(nil, queue, k))
		}
	}
	var next uint64
	loss, err := journal.Salvage(r.fs, dir, mark.start, func(record journal.Record) error {
		s, writes, err := splitRecord(record.Data)
		r.lineage, hasLineage, next = s.lineage, true, record.Key+1
		return firstError(err, eachWrite(writes, func(w *young.Write) (err error) {
			if w.Number >= mark.applied && len(w.Keys) > 0 {
				found.batches = append(found.batches, w.Keys)
			}
			if w.Number >= mark.start {
				_, err = applyYoung(found.young, w)
			}
			return err
		}))
	})
	isBehindTables := next < mark.applied
	r.salvage.HasLogGap = r.salvage.HasLogGap || loss.HasGap || isBehindTables
	r.salvage.HasLostEnd = r.salvage.HasLostEnd || loss.HasLostEnd || isBehindTables
	return hasLineage && !isBehindTables, err
}

// readAll returns a view of the replica with the young parts of its queues.
func (r *Replica) readAll() (*view, error) {
	v := &view{young: young.NewState(), db: pebbledb.Direct{Reader: r.db}}
	if d := r.journaled.Load(); d != nil {
		start := d.start.Load()
		return v, d.journal.Read(func(record journal.Record) error {
			_, writes, err := splitRecord(record.Data)
			return firstError(err, eachWrite(writes, func(w *young.Write) (err error) {
				if w.Number >= start {
					_, err = applyYoung(v.young, w)
				}
				return err
			}))
		})
	}
	pb := r.db.NewBatch()
	defer func() { _ = pb.Close() }()
	return v, firstError(writebuf.Recover(r.db.DB, keyRedo, pb), r.db.Write(pb, pebble.Sync))
}

// eachYoungKey calls fn with the keys and values that a promotion would write, other than headers and references.
func eachYoungKey(state *young.State, fn func(key, value []byte) error) (err error) {
	for q := range state.Queues() {
		for it := range q.Items() {
			err = firstError(err, fn(appendQueueKey(nil, q.Number, it.Seq), appendItem(nil, it, it.Size())))
			if it.IsShared() && it.Message() != nil {
				err = firstError(err, fn(appendMessageKey(nil, it.ID()), it.Message()))
			}
		}
		for _, r := range q.ListRecords(func(young.Kind, uint64) bool { return true }) {
			err = firstError(err, fn(appendRecordKey(nil, q.Number, r.RecordKey), r.Value))
		}
	}
	return err
}

// deleteRemoved precedes the tables, which may have a later record under such a key.
func (r *rebuild) deleteRemoved() (err error) {
	for _, key := range r.journal.removed {
		if r.replica != nil {
			err = firstError(err, r.out.Delete(key))
		}
	}
	return err
}

func (r *rebuild) replayJournal() (err error) {
	for _, batch := range r.journal.batches {
		err = firstError(err, pebbledb.ReplayBatch(r.out, batch))
	}
	return firstError(err, r.out.Delete([]byte(journalMarkKey)))
}

// promoteYoung also replaces the lost header of a young queue, whose writes have its name.
func (r *rebuild) promoteYoung() error {
	state := r.journal.young
	if state == nil {
		return nil
	}
	newest := map[string]*young.Queue{}
	for q := range state.Queues() {
		key := string(appendSessionKey(nil, keyHeader, q.Name))
		if other := newest[key]; other == nil || other.Number < q.Number {
			newest[key] = q
		}
	}
	for key, q := range newest {
		h, _, err := readHeader(r.db, q.Name)
		if err != nil {
			return err
		}
		if h.queue < q.Number {
			h = header{queue: q.Number}
		}
		if err := r.out.Set([]byte(key), addYoungToHeader(h.appendBinary(nil), state)); err != nil {
			return err
		}
	}
	// The format may have been in a hole, and tells the next Open to begin a journal.
	return firstError(eachYoungKey(state, r.out.Set), r.out.Set(appendName(nil, keyStore, storeFormat), []byte{formatJournal}))
}
