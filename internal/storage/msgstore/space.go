package msgstore

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// measureAfterBytes is how much may be written before the free space is measured again. A fast disk could otherwise take more than
// Config.MinFreeBytes between two measurements.
const measureAfterBytes = 1 << 20

// diskState classifies the free space. Each state includes the restrictions of those before it.
type diskState int32

const (
	diskRoomy diskState = iota
	// diskLow: less than twice Config.MinFreeBytes are free.
	diskLow
	// diskFull: see ErrDiskFull.
	diskFull
	// diskExhausted: see ErrDiskExhausted.
	diskExhausted
)

// exhaustedBytes lies between the 32 MiB that replicas leave by default and the 16 MiB that compactions leave. A job therefore
// gets in beside a replica that has taken all it may, and its garbage can be removed afterwards.
const exhaustedBytes = 24 << 20

func classifyDisk(free, minFree uint64) diskState {
	switch {
	case free < min(exhaustedBytes, minFree/8*3):
		return diskExhausted
	case free < minFree:
		return diskFull
	case free/2 < minFree:
		return diskLow
	}
	return diskRoomy
}

func (s *Store) loadDiskState() diskState { return diskState(s.diskState.Load()) }

// growth follows the writes to the disk of a store.
type growth struct {
	bytes             atomic.Int64
	toKeeper, toOwner chan struct{}
}

// Space describes the disk of a store, in bytes. It is zero if the file system does not report it.
type Space struct{ Size, Free, MinFree int64 }

// MeasureSpace asks the file system.
func (s *Store) MeasureSpace() Space {
	du, err := s.c.FS.GetDiskUsage(s.c.Dir)
	if err != nil {
		return Space{}
	}
	return Space{Size: int64(du.TotalBytes), Free: int64(du.AvailBytes) + s.sumScratch(), MinFree: max(s.c.MinFreeBytes, 0)}
}

// sumScratch returns the space that running compactions have taken. It counts as free, because they give it up before the disk is full.
func (s *Store) sumScratch() int64 {
	sum := s.Database().ScratchBytes()
	for r := range s.replicas.Range {
		sum += r.(*Replica).db.ScratchBytes()
	}
	return sum
}

// CountWritten records bytes that were written to the disk of the store, by the store itself or for a replica.
func (s *Store) CountWritten(n int) {
	if g := &s.growth; g.bytes.Add(int64(n)) >= measureAfterBytes {
		g.bytes.Store(0)
		latch.Signal(g.toKeeper)
		latch.Signal(g.toOwner)
	}
}

// Grown signals one receiver that the disk is worth measuring again.
func (s *Store) Grown() <-chan struct{} { return s.growth.toOwner }

// SetTight makes IsTight true before the disk is nearly full.
func (s *Store) SetTight(isTight bool) { s.isTight.Store(isTight) }

// IsTight reports whether space is worth more than the work of freeing it.
func (s *Store) IsTight() bool { return s.isTight.Load() || s.loadDiskState() >= diskLow }

// RequestShrinking makes the next search for garbage as thorough as on a tight disk. It is for a store whose copy lacks room.
func (s *Store) RequestShrinking() { s.shouldShrink.Store(true) }

func (s *Store) takeShrinkRequest() bool { return s.shouldShrink.Swap(false) || s.IsTight() }

// windowLimits has the sizes that the window must not exceed. A size of 0 is not known.
type windowLimits struct{ memory, own, holder atomic.Int64 }

// limitWindow returns the window for a disk with some free space. A journal with its spare files takes up to about three windows.
func limitWindow(free int64) int64 {
	const share, minWindow = 32, 1 << 20
	return max(free/share, minWindow)
}

// SetHolderSpace tells the store how much is free on the disk of its replica, whose journal is as long as its own.
func (s *Store) SetHolderSpace(free int64) { s.limits.holder.Store(limitWindow(free)) }

// window returns the number of bytes of the journal for which a message may stay young; see promote.go.
func (s *Store) window() uint64 {
	l := &s.limits
	memory := l.memory.Load()
	return uint64(min(memory, cmp.Or(l.own.Load(), memory), cmp.Or(l.holder.Load(), memory)))
}

const segmentsPerWindow = 8

func (s *Store) chooseSegmentBytes() int64 { return int64(s.window() / segmentsPerWindow) }

// When consumed messages give their space back. Pebble alone lets deletions
// rest above the data that they delete until much more has been written.
const (
	reclaimInterval = 2 * time.Second
	// flushBytes deleted make a flush worth while: before it, no compaction
	// knows of them.
	flushBytes = 4 << 20
	// A compaction is worth while when garbageBytes could be given back and
	// they are at least half of all: so it writes no more than it frees.
	garbageBytes = 4 << 20
	// tightRatio replaces that half while the disk is tight.
	tightRatio = 16
	// stepBytes is the size of the tables that are compacted at a time on such a disk.
	stepBytes = 8 << 20
	// maxInspectedBytes is the size of the largest database whose tables are opened to count the garbage.
	maxInspectedBytes = 256 << 20
)

// reclaimer gives the disk space of deleted messages back.
type reclaimer struct {
	db          *pebbledb.DB
	tables      *tablePolicy
	journaled   *atomic.Pointer[journaled]
	deleted     *atomic.Int64               // bytes since the last flush
	flushBuffer func(context.Context) error // nil for a replica, which promotes nothing
	isTight     func() bool
	compactions *metrics.Counter // may be nil
	log         *slog.Logger
}

func (r reclaimer) run(ctx context.Context) {
	t := time.NewTicker(reclaimInterval)
	defer t.Stop()
	var flushes int64
	var records uint64
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		isBusy := r.db.Metrics().Flush.Count > flushes
		err := firstError(r.reclaimJournal(ctx, &records), r.reclaimOnce(ctx, isBusy))
		if err != nil && ctx.Err() == nil && !r.db.IsStarved() { // the database logs that
			r.log.Warn("message store cannot reclaim disk space", "error", err)
		}
		flushes = r.db.Metrics().Flush.Count
	}
}

// reclaimJournal empties a journal that has got no record since the last call, if that frees a segment or more. Otherwise an idle
// store would keep its young messages in memory, and a start would replay them. records is the count of the last call.
func (r reclaimer) reclaimJournal(ctx context.Context, records *uint64) error {
	d := r.journaled.Load()
	if d == nil {
		return nil
	}
	d.releaseFlushed()
	if count := d.records.Load(); count != *records {
		*records = count
		return nil
	}
	usage := d.journal.Measure(d.start.Load())
	if canPromote := r.flushBuffer != nil; usage.Releasable < 1 && (usage.Kept < 1 || !canPromote) {
		return nil
	}
	defer d.releaseFlushed()
	return r.flushDeletions(ctx)
}

// reclaimOnce does not flush a busy database, which flushes by itself.
func (r reclaimer) reclaimOnce(ctx context.Context, isBusy bool) error {
	isTight := r.isTight()
	savesTime := isBusy && !isTight && r.tables.hasAmpleSpace()
	r.tables.savesTime.Store(savesTime)
	if savesTime && r.db.Metrics().Table.Local.LiveSize < lazyBytes {
		return nil
	}
	// A compaction that lacks space may succeed if it has to copy a few messages less.
	if deleted := r.deleted.Load(); !isBusy && (deleted >= flushBytes || deleted > 0 && r.db.IsStarved()) {
		if err := r.flushDeletions(ctx); err != nil {
			return err
		}
	}
	ratio := uint64(2)
	if isTight {
		ratio = tightRatio
	}
	if isDue, err := r.hasGarbage(ratio); !isDue {
		return err
	}
	if r.compactions != nil {
		r.compactions.Inc()
	}
	if isTight {
		return r.compactInSteps(ctx)
	}
	return r.db.Compact(ctx, []byte{0}, []byte{0xff}, false)
}

// flushDeletions writes the recent deletions to a table, where compactions see them.
func (r reclaimer) flushDeletions(ctx context.Context) error {
	r.deleted.Store(0)
	if r.flushBuffer != nil {
		if err := r.flushBuffer(ctx); err != nil {
			return err
		}
	}
	return r.db.FlushAndWait(ctx)
}

// flushBuffer gives Pebble everything that is only in memory and in the log. It is a commit of its own, so that the replica follows.
func (s *Store) flushBuffer(ctx context.Context) error {
	done := make(chan struct{})
	b := s.NewBatch()
	b.flushes = true
	if !s.Submit(b, func(error) { close(done) }) { // the keeper reports a failure
		return nil
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// compactInSteps needs little free space. A compaction deletes its input only at its end, so a single one could fill the disk.
func (r reclaimer) compactInSteps(ctx context.Context) error {
	levels, err := r.db.SSTables()
	if err != nil {
		return err
	}
	from, size := []byte{0}, uint64(0)
	for _, t := range levels[len(levels)-1] {
		size += t.Size
		if end := t.Largest.UserKey; size >= stepBytes && bytes.Compare(from, end) < 0 {
			if err := r.db.Compact(ctx, from, end, false); err != nil {
				return err
			}
			from, size = append(slices.Clip(end), 0), 0
		}
	}
	return r.db.Compact(ctx, from, []byte{0xff}, false)
}

// hasGarbage reports whether one part in ratio could be freed. Pebble estimates what a deletion frees from the levels beneath it, so
// its figure is far too low if the message was still in level 0. That error matters only in a small database.
func (r reclaimer) hasGarbage(ratio uint64) (bool, error) {
	m := r.db.Metrics().Table
	size, estimate := m.Local.LiveSize, m.Garbage.PointDeletionsBytesEstimate+m.Garbage.RangeDeletionsBytesEstimate
	if estimate >= max(garbageBytes, size/ratio) {
		return true, nil
	}
	const maxUnderestimate = 32
	if size < garbageBytes || size > maxInspectedBytes || estimate*maxUnderestimate < size/ratio {
		return false, nil
	}
	levels, err := r.db.SSTables(pebble.WithProperties())
	var stored, deleted uint64 // both before compression
	for _, t := range slices.Concat(levels...) {
		stored += t.Properties.RawKeySize + t.Properties.RawValueSize
		deleted += t.Properties.RawPointTombstoneValueSize
	}
	return deleted >= max(garbageBytes, stored/ratio), err
}

const (
	// lazyBytes is the size of the tables up to which a busy database keeps its garbage.
	lazyBytes = 1 << 30
	// ampleBytes is the free space from which a disk can afford that for a store and a replica, and for their compactions.
	ampleBytes = 4 * lazyBytes
	// blockBytes is the unit in which tables are compressed and read, and in which damage destroys them.
	blockBytes      = 32 << 10
	indexBlockBytes = 4 << 10
)

// tablePolicy trades disk space for CPU time. Most messages that reach a table are deleted soon, so compressing and compacting them
// is wasted work unless the space is needed.
type tablePolicy struct {
	fs  vfs.FS
	dir string
	// savesTime: the database is busy and its disk has ample space. The reclaimer sets it.
	savesTime atomic.Bool
}

// hasAmpleSpace is also true for a file system that does not report its space.
func (p *tablePolicy) hasAmpleSpace() bool {
	du, err := p.fs.GetDiskUsage(p.dir)
	return err != nil || du.AvailBytes >= ampleBytes
}

func (p *tablePolicy) tunePebble(o *pebble.Options) {
	// Each flush has keys of all kinds, so each compaction rewrites the long-lived records of a small store. Rare compactions
	// save that work, but each needs more free space.
	const perFlush, never = 2, 2.0 // Pebble counts each flush twice, and no share exceeds 1
	if p.hasAmpleSpace() {
		o.L0CompactionThreshold = 24 * perFlush
		o.LBaseMaxBytes = lazyBytes
		o.Experimental.TombstoneDenseCompactionThreshold = never
	} else {
		o.L0CompactionThreshold = 8 * perFlush
		o.Experimental.TombstoneDenseCompactionThreshold = 0.5
	}
	o.Experimental.ReadSamplingMultiplier = -1 // a message is read once, so no compaction can speed up later reads
	for i := range o.Levels {
		l := &o.Levels[i]
		l.FilterPolicy = bloom.FilterPolicy(10)
		l.BlockSize, l.IndexBlockSize = blockBytes, indexBlockBytes
		l.BlockSizeThreshold = 1 // a large message gets its own block, so reading a neighbour does not load it
		l.Compression = func() *sstable.CompressionProfile { return p.chooseCompression(i) }
	}
}

// chooseCompression is called for each new table.
func (p *tablePolicy) chooseCompression(level int) *sstable.CompressionProfile {
	if level == 0 && p.savesTime.Load() {
		return sstable.NoCompression
	}
	return sstable.SnappyCompression
}
