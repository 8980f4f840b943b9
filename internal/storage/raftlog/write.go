package raftlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// write brings one batch to the disk, between beginWrite and endWrite.
func (l *Log) write(o *pebble.WriteOptions, build func(*pebble.Batch) error) error {
	l.mu.RLock()
	db, away, cause := l.db, l.back != nil, l.cause
	l.mu.RUnlock()
	switch {
	case db == nil:
		return ErrClosed
	case away:
		return fmt.Errorf("%w: %w", ErrUnavailable, cause)
	}
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	if err := build(b); err != nil {
		return err
	}
	if err := db.Write(b, o); err != nil {
		l.fail(db, err)
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

// insist repeats a write whenever the log can be written again, until it succeeds or
// the log is stopped.
func (l *Log) insist(write func() error) error {
	for {
		err := write()
		if !errors.Is(err, ErrUnavailable) {
			return err
		}
		l.mu.RLock()
		back := l.back
		l.mu.RUnlock()
		if back == nil {
			continue // it can already
		}
		select {
		case <-back:
		case <-l.stopped:
			return ErrClosed
		}
	}
}

// keep puts another database into the place of each that fails.
func (l *Log) keep(db *pebbledb.DB) {
	for db != nil {
		select {
		case <-l.stopped:
			return
		case <-db.Failed():
		}
		l.fail(db, db.Err())
		db = l.reopen(db)
	}
}

// fail notes that the log cannot be written because of db.
func (l *Log) fail(db *pebbledb.DB, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.db != db || l.back != nil {
		return
	}
	l.back, l.cause = make(chan struct{}), cause
	l.c.Logger.Error("raft log cannot be written", "dir", l.c.Dir, "error", cause)
}

// reopen opens the log again until that succeeds, or returns nil when the log is
// stopped. The database that has failed is read from meanwhile.
func (l *Log) reopen(old *pebbledb.DB) *pebbledb.DB {
	old.Detach()
	began, pause := time.Now(), l.c.RetryInterval
	retry := time.NewTimer(pause)
	defer retry.Stop()
	for {
		select {
		case <-l.stopped:
			return nil
		case <-retry.C:
		}
		db, err := l.open()
		if err == nil {
			if err = l.reconcile(db); err == nil {
				l.replace(db)
				l.c.Logger.Info("raft log can be written again", "dir", l.c.Dir, "after", time.Since(began).Round(time.Millisecond))
				old.Abandon()
				return db
			}
			db.Fail(err)
			db.Abandon()
		}
		l.c.Logger.Debug("raft log cannot be opened yet", "dir", l.c.Dir, "error", err)
		pause = backoff.Next(pause, l.c.RetryInterval, maxBackoff*l.c.RetryInterval)
		retry.Reset(pause)
	}
}

// reconcile brings a database that was opened again to the state that Raft expects, as the failed
// write may be on the disk or not.
func (l *Log) reconcile(db *pebbledb.DB) error {
	first, last, _, err := load(db)
	if err != nil {
		return err
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	written := l.last - uint64(len(l.lazy))
	if written != 0 && (first == 0 || first > l.first || last < written) {
		return fmt.Errorf("the raft log has the entries %d to %d, but entries %d to %d were expected: %w", first, last, l.first, written, ErrCorrupt)
	}
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	if last > max(written, l.cut) {
		err = deleteEntries(b, max(written, l.cut)+1, last)
	}
	if l.first > first {
		err = errors.Join(err, deleteEntries(b, first, l.first-1))
	}
	for k, v := range l.stable {
		err = errors.Join(err, b.Set(stableKey([]byte(k)), v, nil))
	}
	if err != nil {
		return err
	}
	return db.Write(b, pebble.Sync)
}

// replace puts a database into service.
func (l *Log) replace(db *pebbledb.DB) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.db = db
	close(l.back)
	l.back, l.cause = nil, nil
}

// beginWrite waits until no other write is in progress.
func (l *Log) beginWrite() { l.writing <- struct{}{} }

func (l *Log) endWrite() { <-l.writing }
