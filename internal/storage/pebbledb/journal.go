package pebbledb

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/journal"
)

// A journal of the caller can take the place of Pebble's write-ahead log. A batch is then durable only as a part of a record of that
// journal, until a flush has written it to a table. The caller appends the record before it applies the batch.
//
// Pebble is never ahead of the journal: a table counts only when the manifest names it, and the barrier syncs the journal before each
// write to the manifest. Otherwise a crash could keep the batch of a record without the rest of it.
//
// Pebble can turn its log off only when it is opened, but a store changes to the journal while it serves. So the barrier keeps the
// files of that log empty instead.

// JournalOptions returns the options for a journal in the directory of the database. A failed write to it trips the barrier.
func (db *DB) JournalOptions(segmentBytes func() int64) journal.Options {
	f := db.barrier
	return journal.Options{FS: f.FS, Dir: db.dir, SegmentBytes: segmentBytes, IsDirect: !f.defers, Guard: f.write}
}

// AttachJournal makes a journal a part of the database, which then syncs, copies, verifies and closes it. StopLog has to follow.
func (db *DB) AttachJournal(j *journal.Journal) { db.barrier.journal.Store(j) }

// StopLog writes the content of Pebble's log to tables, and keeps all further batches out of it. Nothing may be written meanwhile.
func (db *DB) StopLog() error {
	db.barrier.dropsLogs.Store(true)
	return db.FlushAndWait(context.Background()) // each memory table has its own log
}

// ResumeLog writes all batches to tables, and undoes StopLog. Nothing may be written meanwhile.
func (db *DB) ResumeLog() error {
	db.barrier.dropsLogs.Store(false)
	return db.FlushAndWait(context.Background())
}

// RemoveJournal closes and deletes the journal.
func (db *DB) RemoveJournal() error {
	db.barrier.journal.Swap(nil).Close()
	return db.barrier.write(func() error { return journal.Remove(db.barrier.FS, db.dir) })
}

// syncJournal does nothing without a journal. An error has tripped the barrier.
func (f *barrier) syncJournal() error {
	if j := f.journal.Load(); j != nil {
		return j.Sync()
	}
	return nil
}

// Flushes returns the number of flushes that have ended.
func (db *DB) Flushes() int64 { return db.flushes.Load() }

// GetFlushed returns a copy of the value that a key has in the tables, or nil. A crash keeps that value without any log.
func (db *DB) GetFlushed(key []byte) (value []byte, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: key, UpperBound: successor(key), OnlyReadGuaranteedDurable: true})
	if err != nil {
		return nil, err
	}
	_, err = Visit(it, false, func(_, v []byte) (bool, error) {
		value = append([]byte{}, v...)
		return false, nil
	})
	return value, err
}

// ErrJournalDamaged is added to ErrDamaged if the damage is in the journal. Its owner may still have the content in memory.
var ErrJournalDamaged = errors.New("the journal is not intact")

func markJournalDamage(err error) error {
	if errors.Is(err, ErrDamaged) {
		return journalDamage{err}
	}
	if errors.Is(err, journal.ErrClosed) {
		return pebble.ErrClosed
	}
	return err
}

type journalDamage struct{ error }

func (d journalDamage) Unwrap() []error { return []error{d.error, ErrJournalDamaged} }

// verifyJournal succeeds without a journal.
func (db *DB) verifyJournal() error {
	j := db.barrier.journal.Load()
	if j == nil {
		return nil
	}
	return markJournalDamage(j.Verify())
}

var errLogChanged = errors.New("the database has changed the form of its log during the checkpoint")

// Checkpoint writes the present content, including writes that were not synced, to a new directory. Tables become hard links where
// that is possible, and copies otherwise. A failure in that directory does not affect the database.
func (db *DB) Checkpoint(dir string) error {
	j := db.barrier.journal.Load()
	if j != nil {
		defer j.Pin()() // the copy needs all records that its tables lack, also if a flush follows
	}
	switch err := db.checkpointPebble(dir); {
	case err != nil:
		return err
	case db.barrier.journal.Load() != j:
		return errLogChanged
	case j != nil:
		return markJournalDamage(j.CopyTo(dir))
	}
	return nil
}
