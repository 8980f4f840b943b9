package msgstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// memTableBytes is how much is written before it goes into tables.
const memTableBytes = 8 << 20

// extendLog shortens the fsync of a small commit; see pebbledb.Options.ExtendLog.
const extendLog = 256 << 10

// closingFlushTime limits the wait of flushBeforeClose.
const closingFlushTime = 2 * time.Second

// instance is one opening of the database, together with its committer. After an I/O error, nothing in it can be trusted, and its
// committer may hang in the disk for ever. The keeper therefore abandons the whole instance, and opens another.
type instance struct {
	s      *Store
	db     *pebbledb.DB
	tables *tablePolicy
	exited chan struct{} // the committer has returned
	wg     sync.WaitGroup

	changedAtOpening commitEnd // see storeChanged
	// reader is that of state.path, and Store.mu guards it.
	reader pebbledb.Reader
	// journaled is that of state.journal.
	journaled atomic.Pointer[journaled]

	// mu guards current, disowned and snapshots.
	mu sync.Mutex
	// current has the batches of the commit that is being written. Whoever sets it to nil has to answer them, which is normally the
	// committer.
	current []Batch
	// disowned says that the keeper has given the instance up, and has answered the current batches. The committer must neither answer nor
	// take any batch from then on.
	disowned  bool
	snapshots []*Snapshot // that are open

	// These belong to the committer.
	state
	copying
}

// openInstance opens the database. No goroutine of ours runs before start.
func (s *Store) openInstance() (*instance, error) {
	var onDamage func(error)
	if s.c.Repairs != nil { // the store keeps working until it is closed, so that its replica stays current
		onDamage = s.onDamage
	}
	tables := &tablePolicy{fs: s.c.FS, dir: s.c.Dir}
	db, err := pebbledb.Open(s.c.Dir, pebbledb.Options{
		FS: s.c.FS, DeferSync: s.c.Sync != SyncAlways, MemTableBytes: s.c.memTable, Cache: s.cache, Logger: s.log,
		OpenFiles: s.c.OpenFiles, ExtendLog: extendLog, Tune: tables.tunePebble, FlushesAfterRanges: true, OnDamage: onDamage,
	})
	if err != nil {
		return nil, err
	}
	in := &instance{s: s, db: db, tables: tables, exited: make(chan struct{})}
	if err := in.load(); err != nil {
		db.Fail(err)
		return nil, firstError(err, db.Close())
	}
	s.latest.Store(db)
	return in, nil
}

// start starts the committer and its helpers.
func (in *instance) start() {
	ctx, cancel := context.WithCancel(context.Background())
	in.wg.Go(in.run)
	in.wg.Go(func() {
		defer cancel()
		select {
		case <-in.db.Failed():
		case <-in.exited:
		}
	})
	in.wg.Go(func() { in.reclaimer().run(ctx) })
	if in.s.c.Sync == SyncInterval {
		in.wg.Go(func() { in.syncLogs(ctx) })
	}
}

func (in *instance) reclaimer() reclaimer {
	return reclaimer{
		db: in.db, tables: in.tables, journaled: &in.journaled, deleted: &in.deleted, flushBuffer: in.s.flushBuffer,
		isTight: in.s.takeShrinkRequest, compactions: in.s.n.reclaims, log: in.s.log,
	}
}

// syncLogs is the fsync of SyncInterval.
func (in *instance) syncLogs(ctx context.Context) {
	t := time.NewTicker(in.s.c.SyncInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			if in.db.SyncLogs() != nil {
				return // the database has failed
			}
		case <-ctx.Done():
			return
		}
	}
}

// run is the committer. Batches that arrive while a commit is written to disk are the next commit.
func (in *instance) run() {
	defer close(in.exited)
	defer func() {
		if r := recover(); r != nil { // Pebble panics on some failed writes
			in.db.Fail(fmt.Errorf("%v", r))
		}
	}()
	for {
		var work chan struct{} // always ready when a deleted queue waits
		if len(in.purges) > 0 {
			work = in.busy
		}
		select {
		case <-in.db.Failed():
			return
		case <-in.s.pending.wake:
			c, more := in.takeCommit()
			if !more {
				return
			}
			urgent := c.countUrgent()
			in.writeAndAnswer(c)
			if len(in.purges) == 0 {
				in.s.pending.gather(urgent, in.syncTime)
			}
		case p := <-in.s.pauses:
			in.pause(p)
		case <-work:
		}
		if len(in.purges) > 0 && in.db.Err() == nil {
			in.purge()
		}
	}
}

// takeCommit is pending.take, except that an instance that was given up leaves the batches to its successor.
func (in *instance) takeCommit() (c *commit, more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.disowned {
		latch.Signal(in.s.pending.wake)
		return nil, false
	}
	c, more = in.s.pending.take()
	in.current = c.batches
	return c, more
}

// writeAndAnswer writes a commit, and answers its batches unless the commit is deferred or the keeper has answered them.
func (in *instance) writeAndAnswer(c *commit) {
	errs := make([]error, len(c.batches))
	isDeferred, err := in.writeCommit(c.batches, errs)
	// mu stays locked until the answers are queued. Otherwise the keeper could fail later batches first, and the callbacks would be out of
	// order.
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.disowned {
		return
	}
	in.current = nil
	if isDeferred {
		in.deferred = len(c.batches)
		in.s.pending.putBack(c)
		return
	}
	in.deferred = 0
	in.s.finish(c.batches, err, errs)
	c.free()
}

// writeCommit makes batches durable with one wait for the disk, or defers them. err applies to all of them. errs has one element for each
// batch, and gets the errors that concern only that batch.
//
// With a Log, the commit is written to the local disk and to the replica at the same time, and the function returns when the Log allows
// the answer. A power failure in between can leave the commit on only one of the two disks; see Tail.
func (in *instance) writeCommit(batches []Batch, errs []error) (isDeferred bool, err error) {
	if len(batches) == 0 { // the last commit has taken them
		return false, nil
	}
	if in.s.isSealed.Load() {
		return false, ErrClosed
	}
	if err := in.s.halted.Load(); err != nil {
		return false, *err
	}
	began := time.Now()
	in.shortenJournal()
	in.endJournalIfRequested()
	log, copied := in.beginCommit()
	in.updateFormat()
	in.applyCommit(batches[in.deferred:], errs[in.deferred:], log == nil)
	in.sealIfRequested(batches)
	switch {
	case in.db.Err() != nil:
	case log != nil:
		isDeferred, err = in.copyCommit(log, copied, in.mayDefer(batches, errs))
		if isDeferred && err == nil {
			return true, nil
		}
		refuseUncopied(batches, errs, err)
	case !in.isSynced:
		_ = in.syncLog() // db.Err has the error
	}
	if err == nil && in.db.Err() == nil {
		in.beginJournalIfRequested()
	}
	in.s.n.commits.Inc()
	in.s.n.sync.Since(began)
	in.s.n.together.Observe(int64(len(batches)))
	if cause := in.db.Err(); cause != nil {
		return false, unavailable(cause)
	}
	return false, nil
}

// shortenJournal precedes a commit or a step of a purge. It waits while a commit is deferred, which may still have to be dropped.
func (in *instance) shortenJournal() {
	if in.journal != nil && in.deferred == 0 {
		in.journal.shorten()
	}
}

// syncLog waits until all applied batches are on the disk.
func (in *instance) syncLog() error {
	defer in.recordSyncTime(time.Now())
	in.isSynced = true
	return in.db.SyncWrites()
}

func (in *instance) recordSyncTime(began time.Time) { in.syncTime = time.Since(began) }

// disown gives the instance up and returns its current batches, as its committer may hang in the
// disk.
func (in *instance) disown() []Batch {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.disowned = true
	batches := in.current
	in.current = nil
	return batches
}

// close closes the database in order.
func (in *instance) close() error {
	in.wg.Wait()
	in.closeSnapshots()
	in.flushBeforeClose()
	return in.db.Close()
}

// flushBeforeClose moves everything to tables, so that the next start replays nothing. It does so only if no replica can ask the store
// to undo its last commits, which a flush makes final.
func (in *instance) flushBeforeClose() {
	isFinal := in.position == 0 || in.s.isSealed.Load()
	if in.journal == nil || !isFinal || in.db.Err() != nil || in.s.loadDiskState() >= diskFull {
		return
	}
	if !in.s.isSealed.Load() { // the seal has done that, and no write may follow it
		in.path.flush()
	}
	ctx, cancel := context.WithTimeout(context.Background(), closingFlushTime)
	defer cancel()
	if in.db.FlushAndWait(ctx) == nil { // otherwise the journal has everything
		in.journal.releaseFlushed()
	}
}

// abandon closes an instance that has failed.
func (in *instance) abandon() {
	in.wg.Wait()
	in.closeSnapshots()
	in.db.Abandon()
}

// ErrDiskFull is the error of a batch that adds data while the disk is nearly full.
var ErrDiskFull = fmt.Errorf("%w: the disk is nearly full", ErrUnavailable)

// ErrDiskExhausted is the ErrDiskFull that Admit returns when the store has no room even for a message that is deleted soon.
var ErrDiskExhausted = fmt.Errorf("%w, and deletions need the remaining space", ErrDiskFull)

// How the keeper paces itself.
const (
	spaceInterval = time.Second // between looks at the free disk space
	maxBackoff    = 16          // times Config.RetryInterval
)

// keep is the keeper, the goroutine that owns the instance. It starts the committer, watches the free space, and replaces the instance
// after an I/O error. While there is no instance, it fails all batches. It returns when the store is closed and no batch waits.
func (s *Store) keep(in *instance) {
	space := time.NewTicker(spaceInterval)
	defer space.Stop()
	for in != nil {
		in.start()
		for running := true; running; {
			select {
			case <-in.exited: // closed and drained, or tripped
				running = false
			case <-in.db.Failed():
				running = false
			case <-space.C:
				s.look()
			case <-s.growth.toKeeper:
				s.look()
			}
		}
		if in.db.Err() == nil {
			return
		}
		s.fail(in)
		in = s.reopen()
	}
}

// fail takes a tripped instance out of service.
func (s *Store) fail(in *instance) {
	cause := in.db.Err()
	s.mu.Lock()
	s.in = nil
	s.mu.Unlock()
	s.finish(in.disown(), unavailable(cause), nil)
	s.log.Error("message store is unavailable: publishes that need the disk are refused", "dir", s.c.Dir, "error", cause)
	s.c.OnFailure(unavailable(cause))
	in.db.Detach()
	go in.abandon()
}

// reopen tries to open the store until that succeeds, or returns nil when the
// store is closed meanwhile.
func (s *Store) reopen() *instance {
	pause := s.c.RetryInterval
	retry := time.NewTimer(pause)
	defer retry.Stop()
	for {
		select {
		case <-s.pending.wake:
			c, more := s.pending.take()
			s.finish(c.batches, ErrUnavailable, nil)
			if !more {
				return nil
			}
		case <-retry.C:
			in, err := s.openAndReplay()
			if err == nil {
				s.mu.Lock()
				s.in = in
				s.mu.Unlock()
				s.log.Info("message store is available again", "dir", s.c.Dir)
				s.c.OnFailure(nil)
				return in
			}
			if IsFileDamaged(err) {
				s.onDamage(err)
			}
			s.log.Debug("message store cannot be opened yet", "dir", s.c.Dir, "error", err)
			pause = backoff.Next(pause, s.c.RetryInterval, maxBackoff*s.c.RetryInterval)
			retry.Reset(pause)
		}
	}
}

// look compares the free space of the disk with the limit.
func (s *Store) look() {
	if s.c.MinFreeBytes < 0 {
		return
	}
	du, err := s.c.FS.GetDiskUsage(s.c.Dir)
	if errors.Is(err, vfs.ErrUnsupported) {
		return
	}
	state := diskRoomy
	if err == nil {
		s.limits.own.Store(limitWindow(int64(du.AvailBytes)))
		state = classifyDisk(du.AvailBytes+uint64(s.sumScratch()), uint64(s.c.MinFreeBytes))
	}
	full, wasFull := state >= diskFull, diskState(s.diskState.Swap(int32(state))) >= diskFull
	if full == wasFull {
		return
	}
	if full {
		s.log.Error("disk is nearly full: publishes that need the disk are refused",
			"dir", s.c.Dir, "free_bytes", du.AvailBytes, "limit_bytes", s.c.MinFreeBytes)
		s.c.OnFailure(ErrDiskFull)
		return
	}
	s.log.Info("disk has space again", "dir", s.c.Dir, "free_bytes", du.AvailBytes)
	s.c.OnFailure(nil)
}

func unavailable(cause error) error { return fmt.Errorf("%w: %w", ErrUnavailable, cause) }
