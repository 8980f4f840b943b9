package msgstore

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/storage/journal"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// This file has what a store and a replica both do with their journal. A record of the journal is a summary and any number of
// young.Writes. Its key is one below the number of the write that follows it.

// summary begins each record of the journal. It describes the store or the replica as it is after that record, so the last record tells a
// start where it stands.
type summary struct {
	lineage  Lineage
	progress Progress // zero in a store
	// isComplete says that the record ends the commit at lineage.Position. It is false for the writes that follow, which belong to a commit
	// that has not ended yet.
	isComplete bool
}

const summarySize = lineageSize + progressSize + 8

func (s summary) encode() []byte {
	b := s.lineage.appendBinary(make([]byte, 0, summarySize))
	return appendNumbers(b, s.progress.Log, s.progress.Index, uint64(s.progress.Copied), fields.Flag(s.isComplete))
}

// splitRecord returns the summary of a record, and its writes.
func splitRecord(data []byte) (s summary, writes []byte, err error) {
	if len(data) < summarySize {
		return s, nil, fmt.Errorf("a record of the journal: %w", ErrCorrupt)
	}
	return summary{decodeLineage(data), decodeProgress(data[lineageSize:]), numberAt(data, 6) != 0}, data[summarySize:], nil
}

// eachWrite calls fn with consecutive writes, until it fails.
func eachWrite(writes []byte, fn func(*young.Write) error) error {
	for len(writes) > 0 {
		w, rest, err := young.CutWrite(writes)
		if err != nil {
			return fmt.Errorf("a write in the journal: %w", ErrCorrupt)
		}
		if err := fn(&w); err != nil {
			return err
		}
		writes = rest
	}
	return nil
}

// journalMark connects Pebble's tables with the journal. Pebble has no log of its own here, so a crash loses its memory table. Each batch
// for Pebble also sets the key storeJournal to a mark, so the mark that a start finds in the tables describes exactly those tables.
//
// For example, with start 200 and applied 900, the replay passes the writes from 200 on to the young state. It passes their keys to
// Pebble only from 900 on.
type journalMark struct {
	// applied is the number of the first write whose keys Pebble may lack.
	applied uint64
	// start is the last young.Write.Start before that one. A replay begins there.
	start uint64
}

const (
	storeJournal    = "journal"
	journalMarkKey  = string(keyStore) + storeJournal
	journalMarkSize = 16
	// firstWrite is the number with which a journal begins.
	firstWrite = 1
)

func (m journalMark) encode() []byte { return appendNumbers(nil, m.applied, m.start) }

func decodeMark(v []byte) (journalMark, error) {
	if len(v) != journalMarkSize {
		return journalMark{}, fmt.Errorf("the position of the journal: %w", ErrCorrupt)
	}
	return journalMark{numberAt(v, 0), numberAt(v, 1)}, nil
}

// readMark returns false for a database that has no journal.
func readMark(db *pebbledb.DB) (m journalMark, exists bool, err error) {
	v, err := value(pebbledb.Direct{Reader: db}, []byte(journalMarkKey))
	if v == nil {
		return m, false, err
	}
	m, err = decodeMark(v)
	return m, true, err
}

// journaled is a Pebble database together with its journal. A write is always appended to the journal before Pebble gets its keys, and
// the journal is synced before Pebble records a new table. The tables therefore never have a write that the journal can lose.
type journaled struct {
	db      *pebbledb.DB
	journal *journal.Journal

	// The following three fields belong to the goroutine that writes. summary is that of the last record.
	summary summary
	// next is the number of the next write.
	next uint64
	// checkedStart is the start for which shorten has last considered a flush.
	checkedStart uint64

	// start is the last young.Write.Start, and records counts the appended records.
	start, records atomic.Uint64
	// flushedStart is journalMark.start as it is in the tables on the disk. The journal may be released only up to there, and not up to
	// start, because a crash would begin its replay there. flushes is the number of Pebble's flushes at which it was read.
	flushedStart atomic.Uint64
	flushes      atomic.Int64
}

// createJournal gives a database a journal. A batch with the other changes of that step goes to Pebble's own log, as its last one.
func createJournal(db *pebbledb.DB, segmentBytes func() int64, s summary, pb *pebble.Batch) (*journaled, error) {
	j, err := journal.Create(db.JournalOptions(segmentBytes))
	if err != nil {
		return nil, err
	}
	db.AttachJournal(j)
	d := &journaled{db: db, journal: j, next: firstWrite}
	d.appendRecord(s, nil, firstWrite)
	if err := j.Sync(); err != nil {
		return nil, err
	}
	err = firstError(pb.Set(appendName(nil, keyStore, storeFormat), []byte{formatJournal}, nil),
		pb.Set([]byte(journalMarkKey), journalMark{applied: firstWrite}.encode(), nil))
	return d, firstError(err, db.Write(pb, pebble.Sync), db.StopLog())
}

// openJournal opens the journal of a database. A replay has to follow.
func openJournal(db *pebbledb.DB, segmentBytes func() int64, mark journalMark) (*journaled, error) {
	j, err := journal.Open(db.JournalOptions(segmentBytes), mark.start)
	if err != nil {
		return nil, err
	}
	db.AttachJournal(j)
	return &journaled{db: db, journal: j}, db.StopLog()
}

// replay gives Pebble the keys that its tables lack, and passes all writes from the start on to onWrite.
func (d *journaled) replay(mark journalMark, onWrite func(*young.Write) error) error {
	d.start.Store(mark.start)
	err := d.journal.Read(func(r journal.Record) error {
		s, writes, err := splitRecord(r.Data)
		d.summary, d.next = s, r.Key+1
		return firstError(err, eachWrite(writes, func(w *young.Write) error {
			if w.Number < mark.start {
				return nil
			}
			if w.Number >= mark.applied {
				if err := d.applyEncodedKeys(w); err != nil {
					return err
				}
			}
			return onWrite(w)
		}))
	})
	if err == nil && d.next < mark.applied {
		return fmt.Errorf("%w: the journal ends with write %d, but the tables have write %d", pebbledb.ErrDamaged, d.next, mark.applied)
	}
	return err
}

// appendRecord adds a record that the write with the number next will follow. The bytes must not change until the journal is written.
func (d *journaled) appendRecord(s summary, writes []byte, next uint64) {
	d.summary, d.next = s, next
	d.journal.Append(next-1, s.encode(), writes)
	d.records.Add(1)
}

// needsBatch reports whether Pebble has to learn of a write.
func needsBatch(w *young.Write) bool { return len(w.Keys) > 0 || w.Start != 0 }

// applyKeys passes a batch with the keys of a write to Pebble. The journal has the write already, and the caller has made room.
func (d *journaled) applyKeys(w *young.Write, pb *pebble.Batch) error {
	start := max(w.Start, d.start.Load())
	err := pb.Set([]byte(journalMarkKey), journalMark{w.End(), start}.encode(), nil)
	if l := d.summary.lineage; l.Store != 0 { // for a repair that has no journal
		err = firstError(err, pb.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil), nil))
	}
	defer d.start.Store(start) // only now would a flush include it
	return firstError(err, d.db.WriteAtOnce(pb, pebble.NoSync))
}

// applyEncodedKeys is applyKeys for a write that has been read or received.
func (d *journaled) applyEncodedKeys(w *young.Write) error {
	if !needsBatch(w) {
		return nil
	}
	const markBytes = 128
	pb := pebbledb.NewBatch(d.db.DB, len(w.Keys)+markBytes)
	defer func() { _ = pb.Close() }()
	if err := addEncodedBatch(pb, w.Keys); err != nil {
		return fmt.Errorf("write %d: %w", w.Number, errors.Join(ErrCorrupt, err))
	}
	d.db.MakeRoom(pb.Len())
	return d.applyKeys(w, pb)
}

// addEncodedBatch adds the writes of an encoded batch, which may be empty, to pb.
func addEncodedBatch(pb *pebble.Batch, encoded []byte) error {
	if len(encoded) == 0 {
		return nil
	}
	var writes pebble.Batch
	if err := writes.SetRepr(encoded); err != nil {
		return err
	}
	return pb.Apply(&writes, nil)
}

// flushSegments is the part of the journal, in segments, whose release is worth a flush. During a backlog, Pebble flushes often enough
// by itself.
const flushSegments = 4

// shorten releases the part of the journal that the tables no longer need, and begins a flush if that would release much more. After a
// flush, DropTail cannot undo the commits so far, so the caller must not have one that may still be dropped.
func (d *journaled) shorten() {
	if d.flushes.Load() != d.db.Flushes() {
		d.releaseFlushed()
	}
	start := d.start.Load()
	if start == d.checkedStart {
		return
	}
	d.checkedStart = start
	if d.journal.Measure(start).Releasable >= flushSegments {
		if _, err := d.db.AsyncFlush(); err != nil {
			d.db.Fail(err)
		}
	}
}

// releaseFlushed releases the records that the tables no longer need. Any goroutine may call it.
func (d *journaled) releaseFlushed() {
	if flushes := d.db.Flushes(); flushes != d.flushes.Load() {
		v, err := d.db.GetFlushed([]byte(journalMarkKey))
		mark, markErr := decodeMark(v)
		if firstError(err, markErr) != nil { // the next call tries again
			return
		}
		d.flushedStart.Store(mark.start)
		d.flushes.Store(flushes)
	}
	_ = d.journal.Release(d.flushedStart.Load()) // db.Err has the error
}
