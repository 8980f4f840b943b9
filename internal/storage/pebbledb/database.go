// Package pebbledb opens Pebble so that a failing or full disk does not crash the process. After the first failed
// write, a DB makes no further writes to the disk. The caller then opens the directory again as a new DB, and reads
// what was actually stored.
//
// The package also finds damaged files (verify.go, synced.go) and reads what is left of them (salvage.go).
package pebbledb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// Above these a writer waits for flushes and compactions.
const (
	maxMemTables = 3
	maxSublevels = 32

	congestionLook = 100 * time.Millisecond
)

// rangeFlushDelay is when a range deletion is flushed, because before that no
// space comes back.
const rangeFlushDelay = 10 * time.Second

// Options of Open.
type Options struct {
	// FS holds the directory. The caller keeps other processes out of it.
	FS vfs.FS
	// DeferSync leaves the fsync of writes to SyncLogs.
	DeferSync bool
	// ExtendLog is by how many bytes the write-ahead log grows at once; 0 for as many as
	// are written. It makes small writes faster and large ones slower.
	ExtendLog int
	// MemTableBytes is how much is written before it goes into tables.
	MemTableBytes uint64
	// FlushesAfterRanges flushes a memory table that is at least half full after a batch with a range deletion.
	FlushesAfterRanges bool
	// OpenFiles is how many files may be open; 0 for Pebble's default.
	OpenFiles int
	// Cache of blocks read from disk; the caller releases it.
	Cache *pebble.Cache
	// Tune changes the options of Pebble that matter to nothing here; may be nil.
	Tune func(*pebble.Options)
	// OnDamage is called with ErrDamaged whenever a read meets a damaged block. It must not block. If it is nil, the
	// database fails as after a failed write.
	OnDamage func(error)
	Logger   *slog.Logger
}

// DB is one opening of a Pebble database. After a failed write it only reads, and
// nothing that it wrote since counts. The result of a write says nothing
// unless Err is nil afterwards.
type DB struct {
	*pebble.DB

	dir       string
	barrier   *barrier
	slowFS    SlowFS // nil outside of simulations
	scheduler *scheduler
	log       *slog.Logger
	memTable  uint64
	eased     chan struct{} // has a token after a flush or compaction

	flushesAfterRanges bool
	inMemTable         atomic.Int64 // estimated bytes
	flushes            atomic.Int64 // see Flushes

	jobErr    atomic.Pointer[error] // of the last flush or compaction that has failed
	onDamage  func(error)
	isSuspect atomic.Bool // suspectFile was written

	closeMu  sync.RWMutex // guards isClosed
	isClosed bool

	mu      sync.Mutex // guards written
	written int        // bytes since the last look for congestion
}

// Open opens the database in a directory, making it if absent. It returns ErrDamaged for damage in the logs or the manifest, for
// a missing table, and for damage that an earlier opening has met.
func Open(dir string, o Options) (db *DB, err error) {
	db = &DB{
		barrier: newBarrier(o.FS, dir, o.DeferSync, o.ExtendLog), scheduler: newScheduler(), memTable: o.MemTableBytes, eased: make(chan struct{}, 1),
		log: slog.New(logging.LimitRepeated(o.Logger.Handler())), dir: dir, onDamage: o.OnDamage, slowFS: findSlowFS(o.FS),
		flushesAfterRanges: o.FlushesAfterRanges,
	}
	if db.onDamage == nil {
		db.onDamage = db.Fail
	}
	if err := db.barrier.checkDirectory(); err != nil {
		return nil, err
	}
	defer func() {
		if r := recover(); r != nil { // Pebble panics on some failed writes
			db.barrier.trip(fmt.Errorf("%v", r))
			db, err = nil, fmt.Errorf("opening pebble: %v", r)
		}
	}()
	p := &pebble.Options{
		FS:                    db.barrier,
		Cleaner:               logDeleter{},
		Cache:                 o.Cache,
		MemTableSize:          o.MemTableBytes,
		MaxOpenFiles:          o.OpenFiles,
		L0CompactionThreshold: 2,
		FlushDelayDeleteRange: rangeFlushDelay,
		// Pebble's own stalls would not end after an I/O error: MakeRoom takes their place.
		MemTableStopWritesThreshold: 1 << 16,
		L0StopWritesThreshold:       math.MaxInt32,
		// Not the newest: with sync chunks in the log, the loss of an interval without fsync would
		// count as corruption.
		FormatMajorVersion: pebble.FormatColumnarBlocks,
		Logger:             pebbleLog{db.barrier, o.Logger},
		EventListener: &pebble.EventListener{
			BackgroundError: db.onBackgroundError,
			DataCorruption:  db.onCorruption,
			WALCreated:      func(pebble.WALCreateInfo) { db.inMemTable.Store(0) }, // each memory table has its own log
			FlushEnd:        db.onFlushEnd,
			CompactionEnd:   func(info pebble.CompactionInfo) { db.onJobEnd(info.Err) },
		},
	}
	p.Experimental.CompactionScheduler = db.scheduler
	if o.Tune != nil {
		o.Tune(p)
	}
	db.DB, err = pebble.Open(dir, p)
	db.barrier.opening.Store(false)
	if err != nil {
		db.barrier.trip(classify(err))
		db.barrier.synced.close(false)
		return nil, db.barrier.cause
	}
	if err = db.Err(); err == nil {
		err = db.verifyIfSuspect()
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// Err returns the first failed write, nil if there was none.
func (db *DB) Err() error { return db.barrier.err() }

// Failed is closed at the first failed write.
func (db *DB) Failed() <-chan struct{} { return db.barrier.tripped }

// Fail cuts the database off from the disk, as a failed write does.
func (db *DB) Fail(err error) { db.barrier.trip(err) }

// SyncLogs syncs all earlier writes, with Options.DeferSync.
func (db *DB) SyncLogs() error { return db.barrier.syncLogs() }

// PassWrites waits until the operating system has all earlier writes, so that they outlive the process. The next synced write makes
// them durable, and must not run at the same time. The error is as for Write.
func (db *DB) PassWrites() error {
	if j := db.barrier.journal.Load(); j != nil {
		_ = j.Write() // an error has tripped the barrier
		return db.Err()
	}
	db.barrier.isPassing.Store(true)
	defer db.barrier.isPassing.Store(false)
	if err := db.LogData(nil, pebble.Sync); err != nil {
		db.Fail(err)
	}
	return db.Err()
}

// Write applies a batch. Its error is the first failed write of the database, which
// may have been another one: whether the batch is on the disk is not known then.
func (db *DB) Write(b *pebble.Batch, o *pebble.WriteOptions) error {
	db.MakeRoom(b.Len())
	db.delaySync(o)
	_ = db.WriteAtOnce(b, o) // Err has the error
	db.delaySync(o)
	return db.Err()
}

// WriteAtOnce is Write for a caller that has called MakeRoom, because it holds a lock now.
func (db *DB) WriteAtOnce(b *pebble.Batch, o *pebble.WriteOptions) (err error) {
	defer func() {
		if r := recover(); r != nil { // Pebble panics on some failed writes
			db.barrier.trip(fmt.Errorf("%v", r))
			err = db.Err()
		}
	}()
	endsTable := db.countWritten(b)
	if err = db.Apply(b, o); err == nil && endsTable {
		_, err = db.AsyncFlush()
	}
	if err != nil {
		db.barrier.trip(err)
	}
	return db.Err()
}

// checkpointPebble is Checkpoint without the journal.
func (db *DB) checkpointPebble(dir string) (err error) {
	defer func() {
		r := recover() // Pebble panics on some failed writes
		if cause, ok := r.(error); ok && errors.Is(cause, errOutsideDir) {
			err = cause
		} else if r != nil {
			db.barrier.trip(fmt.Errorf("%v", r))
			err = db.Err()
		}
	}()
	// Pebble knows the size of an existing manifest only after a flush, and copies an empty one until then. Opening a
	// database causes a flush, unless the database has no write-ahead log.
	if db.Metrics().Flush.Count == 0 {
		if err := db.FlushAndWait(context.Background()); err != nil {
			return err
		}
	}
	synced := db.barrier.synced.load()
	if err = db.DB.Checkpoint(dir, pebble.WithFlushedWAL()); db.Err() != nil {
		return db.Err()
	}
	if err == nil {
		err = checkLogs(db.barrier.FS, dir, synced)
	}
	if err != nil {
		db.diagnoseCheckpoint(err)
		return err
	}
	return atomicfile.Replace(db.barrier.FS, db.barrier.PathJoin(dir, syncedFile), synced.appendBinary(nil))
}

// diagnoseCheckpoint repairs or reports the damage that has made a checkpoint fail, because it would fail again.
func (db *DB) diagnoseCheckpoint(cause error) {
	err := db.verifyLogs()
	if err == nil && !errors.Is(cause, ErrDamaged) {
		err = classify(cause)
	}
	if errors.Is(err, ErrDamaged) {
		db.ReportDamage(err)
	}
}

// FlushAndWait writes the memory tables to disk. Unlike Pebble's Flush, it returns after a failed write.
func (db *DB) FlushAndWait(ctx context.Context) error {
	flushed, err := db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
	case <-db.Failed():
	case <-ctx.Done():
		return ctx.Err()
	}
	return db.Err()
}

// MakeRoom is called before n bytes are applied. It waits while Pebble's flushes or
// compactions lag behind, as Pebble would by itself, but gives up after a failed
// write.
func (db *DB) MakeRoom(n int) {
	db.mu.Lock()
	due := db.written >= int(db.memTable)/2
	if due {
		db.written = 0
	}
	db.written += n
	db.mu.Unlock()
	for due && db.isCongested() {
		select {
		case <-db.eased:
		case <-time.After(congestionLook): // should an event be missed
		case <-db.barrier.tripped:
			return
		}
	}
}

func (db *DB) isCongested() bool {
	m := db.Metrics()
	// Pebble compacts when many tables overlap at one key. A chain of tables that overlap in pairs has many sublevels, but causes no
	// compaction for which the writer could wait. If the database is starved, only deletions can help.
	awaitsCompaction := m.Levels[0].Sublevels >= maxSublevels && db.scheduler.hasWork() && !db.IsStarved()
	return m.MemTable.Size >= maxMemTables*db.memTable || awaitsCompaction
}

// Close closes the database in order.
func (db *DB) Close() error {
	db.closeMu.Lock()
	db.isClosed = true
	db.closeMu.Unlock()
	defer func() {
		db.barrier.synced.close(db.Err() == nil)
		if j := db.barrier.journal.Load(); j != nil { // after Pebble, whose last flush may need it
			_ = j.Sync() // only records that nobody waits for are left
			j.Close()
		}
	}()
	if err := db.DB.Close(); err != nil {
		return fmt.Errorf("closing pebble: %w", err)
	}
	return nil
}

// Detach returns when nothing of a database that has failed is on its way to the
// disk any more: the directory can be opened again.
func (db *DB) Detach() { db.barrier.drain() }

// Abandon closes a database that has failed as far as Pebble lets it. If the disk
// hangs, its goroutines and memtables stay behind.
func (db *DB) Abandon() {
	defer func() {
		if r := recover(); r != nil {
			db.log.Debug("closing a failed database", "error", r)
		}
	}()
	if err := db.Close(); err != nil {
		db.log.Debug("closing a failed database", "error", err)
	}
}

func (db *DB) onFlushEnd(info pebble.FlushInfo) {
	db.flushes.Add(1)
	db.onJobEnd(info.Err)
}

func (db *DB) onJobEnd(err error) {
	if err != nil {
		db.jobErr.Store(&err)
	}
	latch.Signal(db.eased)
}

// statsPause slows Pebble's collection of table statistics, which retries a damaged table without a pause.
const statsPause = 100 * time.Millisecond

// onBackgroundError is called by Pebble when a flush, a compaction or the collection of statistics failed; a
// failed write has tripped the barrier by then.
func (db *DB) onBackgroundError(err error) {
	db.scheduler.pause()
	if errors.Is(err, errNoScratchSpace) {
		db.scheduler.pauseFor(starvedPause)
	}
	if db.Err() == nil {
		db.log.Warn("background operation of the database failed", "error", err)
	}
	if job := db.jobErr.Load(); job != nil && errors.Is(err, *job) { // Pebble holds its lock
		return
	}
	if damage := classify(err); errors.Is(damage, ErrDamaged) {
		if db.Err() == nil { // the files of a failed database may belong to its successor
			db.ReportDamage(damage)
		}
		time.Sleep(statsPause)
	}
}

// pebbleLog receives Pebble's log. Fatalf, after which Pebble cannot continue, trips the barrier
// instead of ending the process.
type pebbleLog struct {
	f   *barrier
	log *slog.Logger
}

func (l pebbleLog) Infof(format string, args ...any) {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		l.log.Debug("pebble", "message", fmt.Sprintf(format, args...))
	}
}

func (l pebbleLog) Errorf(format string, args ...any) {
	if l.f.err() == nil {
		l.log.Warn("pebble", "message", fmt.Sprintf(format, args...))
	}
}

func (l pebbleLog) Fatalf(format string, args ...any) {
	l.f.trip(fmt.Errorf(format, args...))
}

// A flush leaves out the records that a range deletion in the same memory table hides. A log that is truncated by such deletions
// therefore costs least if each memory table ends with one.

// recordOverhead is about what a record takes in a memory table besides its key and value.
const recordOverhead = 48

// countWritten adds a batch to the size of the memory table, and reports whether the table should end after it.
func (db *DB) countWritten(b *pebble.Batch) (endsTable bool) {
	size := db.inMemTable.Add(int64(b.Len()) + recordOverhead*int64(b.Count()))
	return db.flushesAfterRanges && size >= int64(db.memTable)/2 && hasRangeDeletion(b)
}

func hasRangeDeletion(b *pebble.Batch) bool {
	for r := b.Reader(); ; {
		kind, _, _, ok, _ := r.Next() // Apply reports a bad batch
		if !ok || kind == pebble.InternalKeyKindRangeDelete {
			return ok
		}
	}
}
