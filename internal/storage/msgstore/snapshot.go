package msgstore

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// Snapshot is the content of the store at one moment. The disk space of messages that are deleted later is freed only
// after Close. Reads fail with ErrUnavailable once the store has been closed or has had an I/O error.
type Snapshot struct {
	in      *instance
	pinned  *pebble.Snapshot
	db      writebuf.Reader // reads pinned
	resume  chan struct{}   // the committer receives from it while it is paused
	resumed chan struct{}   // closed when the pause has ended
}

// pause asks the committer for a snapshot.
type pause struct {
	limit time.Duration
	taken chan *Snapshot
}

// Pause takes a snapshot between two groups, and writes no further batch until Snapshot.Resume is called or limit has
// passed. Snapshots of stores that are all paused at the same moment therefore show one state of the cluster.
func (s *Store) Pause(ctx context.Context, limit time.Duration) (*Snapshot, error) {
	p := pause{limit, make(chan *Snapshot)}
	select {
	case s.pauses <- p:
		return <-p.taken, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// pause runs on the committer.
func (in *instance) pause(p pause) {
	in.flushRecords()
	pinned := in.db.NewSnapshot()
	sn := &Snapshot{in: in, pinned: pinned, db: writebuf.Direct{Reader: pinned}, resume: make(chan struct{}), resumed: make(chan struct{})}
	defer close(sn.resumed)
	in.mu.Lock()
	in.snapshots = append(in.snapshots, sn)
	in.mu.Unlock()
	p.taken <- sn
	limit := time.NewTimer(p.limit)
	defer limit.Stop()
	select {
	case <-sn.resume:
	case <-limit.C:
	}
}

// Resume lets the store write again. It returns false if the pause had already ended.
func (sn *Snapshot) Resume() (wasPaused bool) {
	select {
	case sn.resume <- struct{}{}:
		return true
	case <-sn.resumed:
		return false
	}
}

// Close ends the pause and releases the snapshot.
func (sn *Snapshot) Close() {
	sn.Resume()
	sn.in.mu.Lock()
	defer sn.in.mu.Unlock()
	if i := slices.Index(sn.in.snapshots, sn); i >= 0 {
		sn.in.snapshots = slices.Delete(sn.in.snapshots, i, i+1)
		_ = sn.pinned.Close() // it cannot fail
	}
}

// closeSnapshots releases the open snapshots, because Pebble cannot be closed before.
func (in *instance) closeSnapshots() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, sn := range in.snapshots {
		_ = sn.pinned.Close() // it cannot fail
	}
	in.snapshots = nil
}

// read runs fn without letting the block cache grow.
func (sn *Snapshot) read(fn func() error) error {
	return sn.in.s.readOnce("reading a snapshot", func(writebuf.Reader) error {
		if sn.in.s.in != sn.in || sn.in.db.Err() != nil {
			return ErrUnavailable
		}
		return fn()
	})
}

// snapshotPageBytes limits the records that a snapshot reads at a time, except for the last one.
const snapshotPageBytes = 64 << 10

// walk calls fn with the records from the key lower to the end of prefix, until it returns false. decode runs while the
// database is held open, and returns the memory that its result takes. No lock is held during fn.
func walk[T any](sn *Snapshot, lower, prefix []byte, decode func(key, value []byte) (T, int, error), fn func(T) (more bool, err error)) error {
	for lower != nil {
		var page []T
		err := sn.read(func() error {
			from, total := lower, 0
			lower = nil
			return each(sn.db, from, after(prefix), func(key, value []byte) (bool, error) {
				item, size, err := decode(key, value)
				page, total = append(page, item), total+size+len(key)
				if total >= snapshotPageBytes {
					lower = append(bytes.Clone(key), 0)
				}
				return lower == nil, err
			})
		})
		if err != nil {
			return err
		}
		for _, item := range page {
			if more, err := fn(item); !more || err != nil {
				return err
			}
		}
	}
	return nil
}

// SnapshotQueue is a queue in a snapshot.
type SnapshotQueue struct {
	ID message.SessionID
	// Epoch is that of the session's record, and zero if there is none.
	Epoch    message.Epoch
	Messages int
	header   header
}

// Queues calls fn with each queue that has messages, in the order of SessionID.Key.
func (sn *Snapshot) Queues(fn func(SnapshotQueue) error) error {
	return walk(sn, []byte{keyHeader}, []byte{keyHeader}, sn.decodeQueue, func(q SnapshotQueue) (bool, error) {
		if q.Messages == 0 {
			return true, nil
		}
		return true, fn(q)
	})
}

func (sn *Snapshot) decodeQueue(key, v []byte) (q SnapshotQueue, size int, err error) {
	size = 128
	if q.ID, err = parseSessionKey(key); err != nil {
		return q, size, err
	}
	if q.header, err = decodeHeader(v); err != nil || q.header.count == 0 {
		return q, size, err
	}
	q.Messages = int(q.header.count)
	if v, err = value(sn.db, appendSessionKey(nil, keySession, q.ID)); err != nil || v == nil {
		return q, size, err
	}
	record, err := message.DecodeSessionRecord(v)
	if err == nil {
		q.Epoch = record.Epoch
	}
	return q, size, err
}

// ReadQueue calls fn with the messages of a queue, oldest first, until it returns false.
func (sn *Snapshot) ReadQueue(q SnapshotQueue, fn func(Stored) (more bool, err error)) error {
	decode := func(key, v []byte) (Stored, int, error) {
		st, err := readStored(sn.db, key, v)
		if err != nil {
			return st, 0, err
		}
		return st, st.Message.Size(), nil
	}
	return walk(sn, appendQueueKey(nil, q.header.queue, q.header.head), appendQueueRange(nil, keyQueue, q.header.queue), decode, fn)
}

// Notes is like Store.Notes.
func (sn *Snapshot) Notes(sid message.SessionID, fn func(key uint64, value *fields.Reader)) error {
	return sn.read(func() error { return readNotes(sn.db, sid, fn) })
}
