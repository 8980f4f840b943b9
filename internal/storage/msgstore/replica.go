package msgstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// A replica is only written, so it needs little cache and few open files.
const (
	replicaCacheBytes = 1 << 20
	replicaOpenFiles  = 64
)

// Progress says how far a replica has followed a log. It is stored in the same batch as the changes.
type Progress struct {
	// Log and Index identify the last entry. The caller chooses them.
	Log, Index uint64
	// Copied is a Lineage.Copied that the original is known to have had on its disk.
	Copied Position
}

const progressSize = 24

func decodeProgress(v []byte) Progress {
	return Progress{numberAt(v, 0), numberAt(v, 1), Position(numberAt(v, 2))}
}

// Replica is a copy of the store of another node, the original. It changes only by the Changes of that store. It appends their writes to
// its own journal and gives their keys to Pebble, but keeps no young state and decodes no message. To read it, open a Checkpoint of it as
// a Store, which replays the journal.
//
// A Replica is not safe for concurrent use. After a failed write, it has to be closed and opened again.
type Replica struct {
	db    *pebbledb.DB
	cache *pebble.Cache
	// summary is that of the last write that has succeeded.
	summary summary
	// journaled is nil while the original uses the former write path.
	journaled atomic.Pointer[journaled]

	written     atomic.Int64          // bytes that were written or deleted since the last flush
	host        atomic.Pointer[Store] // see ShareDisk
	stopReclaim context.CancelFunc
	reclaiming  sync.WaitGroup
}

// OpenReplica opens a directory that began as a Checkpoint of the original.
func OpenReplica(fs vfs.FS, dir string, log *slog.Logger) (_ *Replica, err error) {
	r := &Replica{cache: pebble.NewCache(replicaCacheBytes)}
	tables := &tablePolicy{fs: fs, dir: dir}
	r.db, err = pebbledb.Open(dir, pebbledb.Options{
		FS: fs, MemTableBytes: memTableBytes, Cache: r.cache, OpenFiles: replicaOpenFiles, ExtendLog: extendLog, Logger: log,
		Tune: tables.tunePebble, FlushesAfterRanges: true,
	})
	if err != nil {
		r.cache.Unref()
		return nil, fmt.Errorf("opening the replica in %s: %w", dir, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	r.stopReclaim = stop
	if err := r.load(); err != nil {
		r.Close()
		return nil, fmt.Errorf("opening the replica in %s: %w", dir, err)
	}
	r.reclaiming.Go(func() {
		reclaimer{db: r.db, tables: tables, journaled: &r.journaled, deleted: &r.written, isTight: r.isTight, log: log}.run(ctx)
	})
	return r, nil
}

// ShareDisk names the store on whose disk the replica is.
func (r *Replica) ShareDisk(host *Store) {
	r.host.Store(host)
	host.replicas.Store(r, nil)
}

func (r *Replica) isTight() bool {
	host := r.host.Load()
	return host != nil && host.IsTight()
}

// Database is like Store.Database.
func (r *Replica) Database() *pebbledb.DB { return r.db }

func (r *Replica) chooseSegmentBytes() int64 {
	if host := r.host.Load(); host != nil {
		return host.chooseSegmentBytes()
	}
	return DefaultWindowBytes / segmentsPerWindow
}

func (r *Replica) countWritten(n int) {
	if host := r.host.Load(); host != nil {
		host.CountWritten(n)
	}
}

// load replays only the keys. The young parts of the queues stay in the journal until a checkpoint is opened as a store.
func (r *Replica) load() error {
	mark, hasJournal, err := readMark(r.db)
	switch {
	case err != nil:
		return err
	case hasJournal:
		d, err := openJournal(r.db, r.chooseSegmentBytes, mark)
		if err == nil {
			err = d.replay(mark, func(*young.Write) error { return nil })
		}
		if err != nil {
			return err
		}
		r.journaled.Store(d)
		r.summary = d.summary
	default:
		if r.summary, err = readFormerSummary(r.db); err != nil {
			return err
		}
	}
	if r.summary.lineage.Store == 0 {
		return ErrCorrupt
	}
	return nil
}

// Store returns the id of the original.
func (r *Replica) Store() StoreID { return r.summary.lineage.Store }

// Position returns the last commit of the original that the replica has completely.
func (r *Replica) Position() Position { return r.summary.lineage.Position }

// Progress returns the stored progress.
func (r *Replica) Progress() Progress { return r.summary.progress }

// Err returns the first failed write, or nil.
func (r *Replica) Err() error { return r.db.Err() }

// IsComplete reports whether the replica is known to have no write after its position. A checkpoint may have some.
func (r *Replica) IsComplete() bool { return r.summary.isComplete }

// MarkComplete prepares a checkpoint of a replica for replacing the store, whose OpenedAt is then the position of the replica.
func (r *Replica) MarkComplete() error {
	r.summary = summary{lineage: r.summary.lineage, isComplete: true} // a store follows no log
	d := r.journaled.Load()
	if d == nil {
		return r.markFormerComplete()
	}
	d.appendRecord(r.summary, nil, d.next)
	return r.db.SyncWrites()
}

// ErrOtherJournal means that changes have the right position, but do not continue the writes of the replica. It needs a snapshot.
var ErrOtherJournal = errors.New("the changes do not continue the journal of the replica")

// Apply writes consecutive changes and the progress after them, and waits for the disk. It skips changes that the replica has. A
// crash keeps each of them whole or not at all, and keeps the progress only with the last one.
func (r *Replica) Apply(list []Changes, p Progress) error {
	list, err := r.skipKnown(list)
	if err != nil {
		return err
	}
	former := len(list)
	if i := slices.IndexFunc(list, Changes.IsOfJournal); i >= 0 {
		former = i
	}
	switch hasJournal := r.journaled.Load() != nil; {
	case hasJournal && former > 0:
		return ErrOtherJournal
	case hasJournal:
		err = r.applyToJournal(list, p)
	case former == len(list):
		err = r.applyFormer(list, p)
	default:
		if err = r.beginJournalAfter(list[:former]); err == nil {
			err = r.applyToJournal(list[former:], p)
		}
	}
	if err != nil {
		r.db.Fail(err) // the journal may have a part of the list
		return fmt.Errorf("writing to the replica: %w", err)
	}
	return nil
}

// skipKnown returns the changes that the replica lacks.
func (r *Replica) skipKnown(list []Changes) (unknown []Changes, err error) {
	position := r.Position()
	for i, c := range list {
		switch {
		case len(c) < changesTrailer:
			return nil, fmt.Errorf("an entry for the replica: %w", ErrCorrupt)
		case unknown == nil && c.Position() <= position:
			continue
		case c.Previous() != position:
			return nil, fmt.Errorf("the replica is at position %d, but the next changes follow position %d", position, c.Previous())
		case unknown == nil:
			unknown = list[i:]
		}
		position = c.Position()
	}
	return unknown, nil
}

func (r *Replica) applyToJournal(list []Changes, p Progress) error {
	d, next := r.journaled.Load(), r.summary
	for i, c := range list {
		p.Copied = max(p.Copied, c.copied())
		if next.progress.Copied = p.Copied; i == len(list)-1 {
			next.progress = p
		}
		if err := r.appendChanges(d, c, &next); err != nil {
			return err
		}
	}
	if len(list) == 0 {
		next.progress = p
		d.appendRecord(next, nil, d.next)
	}
	if err := r.db.SyncWrites(); err != nil {
		return err
	}
	r.summary = next
	d.shorten()
	return nil
}

// appendChanges makes one record of a commit, and gives Pebble its keys. It updates the summary.
func (r *Replica) appendChanges(d *journaled, c Changes, s *summary) error {
	if !c.IsOfJournal() {
		return ErrOtherJournal
	}
	writes, end, copied := c.split()
	if end < d.next || end-d.next > uint64(len(writes)) || s.isComplete && end-d.next != uint64(len(writes)) {
		return ErrOtherJournal
	}
	writes = writes[len(writes)-int(end-d.next):] // a checkpoint may have had the first writes of the commit
	number := d.next
	err := eachWrite(writes, func(w *young.Write) error {
		if w.Number != number {
			return ErrOtherJournal
		}
		number = w.End()
		return nil
	})
	if err != nil {
		return err
	}
	s.lineage.Position, s.lineage.Copied, s.isComplete = c.Position(), copied, true
	d.appendRecord(*s, writes, end)
	r.countWritten(len(writes))
	return eachWrite(writes, func(w *young.Write) error {
		defer r.written.Add(int64(len(w.Keys)) + estimateDeleted(w.Keys)) // a flush before the write would miss it
		return d.applyEncodedKeys(w)
	})
}

// estimateDeleted returns the bytes that an encoded batch frees. The deletion of a whole backlog can be too small to cause a flush by its own size.
func estimateDeleted(batch []byte) (sum int64) {
	for r := batchrepr.Read(batch); ; {
		switch kind, key, value, ok, _ := r.Next(); {
		case !ok:
			return sum
		case kind == pebble.InternalKeyKindDeleteSized:
			size, _ := binary.Uvarint(value)
			sum += int64(size)
		case kind == pebble.InternalKeyKindRangeDelete && len(key) > 0 && key[0] == keyQueue:
			sum += purgeChunk * DefaultEmbedBelow
		}
	}
}

// Checkpoint is like Store.Checkpoint.
func (r *Replica) Checkpoint(dir string) error {
	err := r.db.Checkpoint(dir)
	if errors.Is(err, pebbledb.ErrJournalDamaged) { // unlike a store, a replica does not have that content in memory
		r.db.ReportDamage(err)
	}
	return err
}

// Close closes the replica. Everything that Apply has accepted is on the disk already.
func (r *Replica) Close() {
	if host := r.host.Load(); host != nil {
		host.replicas.Delete(r)
	}
	r.stopReclaim()
	r.reclaiming.Wait()
	if r.db.Err() != nil {
		r.db.Detach()
	}
	r.db.Abandon()
	r.cache.Unref()
}
