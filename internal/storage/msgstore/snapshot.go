package msgstore

import (
	"bytes"
	"context"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Snapshot is the content of the store at one moment. The disk space of messages that are deleted later is freed only
// after Close. Reads fail with ErrUnavailable once the store has been closed or has had an I/O error.
type Snapshot struct {
	in      *instance
	pinned  *pebble.Snapshot
	db      pebbledb.Reader // reads pinned
	resume  chan struct{}   // the committer receives from it while it is paused
	resumed chan struct{}   // closed when the pause has ended
}

// pause asks the committer for a snapshot.
type pause struct {
	limit time.Duration
	taken chan *Snapshot
}

// Pause takes a snapshot between two commits, and writes no further batch until Snapshot.Resume is called or limit has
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
	in.path.flush()
	pinned := in.db.NewSnapshot()
	sn := &Snapshot{in: in, pinned: pinned, db: pebbledb.Direct{Reader: pinned}, resume: make(chan struct{}), resumed: make(chan struct{})}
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
	return sn.in.s.readOnce("reading a snapshot", func(pebbledb.Reader) error {
		if sn.in.s.in != sn.in || sn.in.db.Err() != nil {
			return ErrUnavailable
		}
		return fn()
	})
}

// snapshotPageBytes limits the records that a snapshot reads at a time, except for the last one.
const snapshotPageBytes = 64 << 10

// SnapshotQueue is a queue in a snapshot.
type SnapshotQueue struct {
	ID message.SessionID
	// Epoch is that of the session's record, and zero if there is none.
	Epoch    message.Epoch
	Messages int
	header   header
}

func (sn *Snapshot) decodeQueue(key, v []byte) (q SnapshotQueue, size int, err error) {
	size = 128
	if q.ID, err = parseSessionKey(key); err != nil {
		return q, size, err
	}
	if q.header, err = decodeHeader(v); err != nil {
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

// Notes is like Store.Notes.
func (sn *Snapshot) Notes(sid message.SessionID, fn func(key uint64, value *fields.Reader)) error {
	return sn.PageOfNotes(sid, 0, math.MaxInt, fn)
}

// PageOfNotes is like Store.PageOfNotes.
func (sn *Snapshot) PageOfNotes(sid message.SessionID, from uint64, limit int, fn func(key uint64, value *fields.Reader)) error {
	return sn.read(func() error { return readNotes(sn.db, sid, from, limit, fn) })
}

// pager reads the records with a prefix, one page at a time. Nothing is locked between its calls.
type pager[T any] struct {
	sn            *Snapshot
	lower, prefix []byte // lower is nil after the last page
	// decode runs while the database is kept open, and returns the memory that its result takes.
	decode func(key, value []byte) (T, int, error)
	page   []T
}

// Peek returns the next item, or nil at the end and after an error.
func (p *pager[T]) Peek() (next *T, err error) {
	if len(p.page) == 0 && p.lower != nil {
		err = p.sn.read(p.readPage)
	}
	if err == nil && len(p.page) > 0 {
		next = &p.page[0]
	}
	return next, err
}

// Skip moves past the item that Peek has returned.
func (p *pager[T]) Skip() { p.page = p.page[1:] }

func (p *pager[T]) readPage() error {
	from, total := p.lower, 0
	p.lower, p.page = nil, nil
	return each(p.sn.db, from, after(p.prefix), func(key, value []byte) (bool, error) {
		item, size, err := p.decode(key, value)
		if p.page, total = append(p.page, item), total+size+len(key); total >= snapshotPageBytes {
			p.lower = append(bytes.Clone(key), 0)
		}
		return p.lower == nil, err
	})
}

// Each calls fn with the remaining items, until it fails.
func (p *pager[T]) Each(fn func(T) error) error {
	for ; ; p.Skip() {
		item, err := p.Peek()
		if item == nil {
			return err
		}
		if err := fn(*item); err != nil {
			return err
		}
	}
}

// Queues calls fn with each queue, including the empty and the internal ones, in the order of SessionID.Key.
func (sn *Snapshot) Queues(fn func(SnapshotQueue) error) error {
	return (&pager[SnapshotQueue]{sn: sn, lower: []byte{keyHeader}, prefix: []byte{keyHeader}, decode: sn.decodeQueue}).Each(fn)
}

// SnapshotReader reads the messages of a queue, oldest first.
type SnapshotReader = pager[Stored]

// NewReader returns a reader at the beginning of a queue.
func (sn *Snapshot) NewReader(q SnapshotQueue) *SnapshotReader {
	decode := func(key, v []byte) (Stored, int, error) {
		st, err := readStored(sn.db, &sn.in.s.loaded, key, v)
		if err != nil {
			return st, 0, err
		}
		return st, st.Message.Size(), nil
	}
	h := q.header
	return &SnapshotReader{sn: sn, lower: appendQueueKey(nil, h.queue, h.head), prefix: appendQueueRange(nil, keyQueue, h.queue), decode: decode}
}
