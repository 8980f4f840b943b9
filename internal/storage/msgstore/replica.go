package msgstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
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

// Replica is a copy of the store of another node. It changes only by that store's Changes; a Checkpoint of it can be
// opened as a Store. It is not safe for concurrent use. After a failed write it has to be closed and opened again.
type Replica struct {
	db       *pebbledb.DB
	cache    *pebble.Cache
	lineage  Lineage
	progress Progress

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
		reclaimer{db: r.db, tables: tables, deleted: &r.written, isTight: r.isTight, log: log}.run(ctx)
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

// load changes nothing if it fails, because the replica stays open after a failed read.
func (r *Replica) load() error {
	db := writebuf.Direct{Reader: r.db} // these two records are never buffered
	lineage, err := readLineage(db)
	if err != nil {
		return err
	}
	v, err := value(db, appendName(nil, keyStore, storeProgress))
	switch {
	case err != nil:
		return err
	case lineage.Store == 0 || v != nil && len(v) != progressSize:
		return ErrCorrupt
	case v != nil:
		r.progress = Progress{numberAt(v, 0), numberAt(v, 1), Position(numberAt(v, 2))}
	}
	r.lineage = lineage
	return nil
}

// Store returns the id of the original.
func (r *Replica) Store() StoreID { return r.lineage.Store }

// Position returns the last group of the original that the replica has completely.
func (r *Replica) Position() Position { return r.lineage.Position }

// Progress returns the stored progress.
func (r *Replica) Progress() Progress { return r.progress }

// Err returns the first failed write, or nil.
func (r *Replica) Err() error { return r.db.Err() }

// Apply writes consecutive changes and the progress after them, and waits for the disk. It skips changes that the replica
// has, and may overwrite the bytes of the others.
func (r *Replica) Apply(list []Changes, p Progress) error {
	position := r.lineage.Position
	size := 4 * progressSize // with its key and framing; a batch that grows is copied
	for _, c := range list {
		size += len(c)
	}
	pb := writebuf.NewBatch(r.db.DB, size)
	defer func() { _ = pb.Close() }()
	for _, c := range list {
		switch {
		case len(c) < changesTrailer:
			return fmt.Errorf("an entry for the replica: %w", ErrCorrupt)
		case c.Position() <= position:
			continue
		case c.Previous() != position:
			return fmt.Errorf("the replica is at position %d, but the next changes follow position %d", position, c.Previous())
		}
		position, p.Copied = c.Position(), max(p.Copied, c.copied())
		if err := addChanges(pb, c); err != nil {
			return fmt.Errorf("an entry for the replica: %w", err)
		}
	}
	if host := r.host.Load(); host != nil {
		host.CountWritten(pb.Len())
	}
	defer r.written.Add(int64(pb.Len()) + estimateDeleted(pb)) // a flush before the write would miss it
	if err := pb.Set(appendName(nil, keyStore, storeProgress), appendNumbers(nil, p.Log, p.Index, uint64(p.Copied)), nil); err != nil {
		return err
	}
	if err := r.db.Write(pb, pebble.Sync); err != nil {
		return fmt.Errorf("writing to the replica: %w", err)
	}
	r.lineage.Position, r.progress = position, p
	return nil
}

// estimateDeleted returns the bytes that a batch frees. The deletion of a whole backlog can be too small to cause a flush by its own size.
func estimateDeleted(pb *pebble.Batch) (sum int64) {
	for r := pb.Reader(); ; {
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

func addChanges(pb *pebble.Batch, c Changes) error {
	var writes pebble.Batch
	if err := writes.SetRepr(c[:len(c)-changesTrailer]); err != nil {
		return err
	}
	return pb.Apply(&writes, nil)
}

// Checkpoint is like Store.Checkpoint.
func (r *Replica) Checkpoint(dir string) error { return r.db.Checkpoint(dir) }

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
