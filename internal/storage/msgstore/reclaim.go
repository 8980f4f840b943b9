package msgstore

import (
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
	// maxInspectedBytes is the size of the largest database whose tables are opened to count the garbage.
	maxInspectedBytes = 256 << 20
)

// reclaimer gives the disk space of deleted messages back.
type reclaimer struct {
	db          *pebbledb.DB
	deleted     *atomic.Int64    // bytes since the last flush
	compactions *metrics.Counter // may be nil
	log         *slog.Logger
}

func (r reclaimer) run(ctx context.Context) {
	t := time.NewTicker(reclaimInterval)
	defer t.Stop()
	var flushes int64
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		isBusy := r.db.Metrics().Flush.Count > flushes
		if err := r.reclaimOnce(ctx, isBusy); err != nil && ctx.Err() == nil {
			r.log.Warn("message store cannot reclaim disk space", "error", err)
		}
		flushes = r.db.Metrics().Flush.Count
	}
}

// reclaimOnce does not flush a busy database. That flushes by itself, at moments when it has no redo records to write.
func (r reclaimer) reclaimOnce(ctx context.Context, isBusy bool) error {
	if !isBusy && r.deleted.Load() >= flushBytes {
		r.deleted.Store(0)
		if err := r.db.FlushAndWait(ctx); err != nil {
			return err
		}
	}
	if isDue, err := r.isMostlyGarbage(); !isDue {
		return err
	}
	if r.compactions != nil {
		r.compactions.Inc()
	}
	return r.db.Compact(ctx, []byte{0}, []byte{0xff}, false)
}

// isMostlyGarbage reports whether a compaction is worth while. Pebble estimates what a deletion frees from the levels beneath it, so
// its figure is far too low if the message was still in level 0. That error matters only in a small database.
func (r reclaimer) isMostlyGarbage() (bool, error) {
	m := r.db.Metrics().Table
	size, estimate := m.Local.LiveSize, m.Garbage.PointDeletionsBytesEstimate+m.Garbage.RangeDeletionsBytesEstimate
	if estimate >= max(garbageBytes, size/2) {
		return true, nil
	}
	const maxUnderestimate = 32
	if size < garbageBytes || size > maxInspectedBytes || estimate*maxUnderestimate < size/2 {
		return false, nil
	}
	levels, err := r.db.SSTables(pebble.WithProperties())
	var stored, deleted uint64 // both before compression
	for _, t := range slices.Concat(levels...) {
		stored += t.Properties.RawKeySize + t.Properties.RawValueSize
		deleted += t.Properties.RawPointTombstoneValueSize
	}
	return deleted >= max(garbageBytes, stored/2), err
}
