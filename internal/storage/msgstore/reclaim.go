package msgstore

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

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
