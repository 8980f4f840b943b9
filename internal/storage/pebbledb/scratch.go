package pebbledb

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A compaction deletes its input only at its end, and can need more than 100 MB until then. If it took the last byte, the barrier would
// trip, its output would stay, and the database could not be opened again. So it fails earlier, and Pebble deletes the output.

const (
	compactionCategory vfs.DiskWriteCategory = "pebble-compaction"
	// leftByCompactions is the free space that stays for logs and flushes.
	leftByCompactions = 16 << 20
	// scratchStep is the output between two measurements. A smaller table is always written, as after the deletion of a backlog.
	scratchStep = 512 << 10
	// scratchLifetime is how long after its last write a compaction is expected to give the space back.
	scratchLifetime = 3 * time.Second
	// starvedPause is the time until the next attempt.
	starvedPause = 5 * time.Second
)

var errNoScratchSpace = errors.New("the disk has too little free space for a compaction")

// scratch counts the space that compactions take for a short time.
type scratch struct {
	mu                   sync.Mutex // guards the fields below
	bytes                int64
	writtenAt, starvedAt time.Time
}

// add returns the new size.
func (s *scratch) add(n int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.writtenAt) > scratchLifetime {
		s.bytes = 0
	}
	if n > 0 {
		s.writtenAt = time.Now()
	}
	s.bytes = max(s.bytes+n, 0)
	return s.bytes
}

func (s *scratch) recordStarved() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starvedAt = time.Now()
}

// ScratchBytes returns the disk space that will be free again when the running compaction ends.
func (db *DB) ScratchBytes() int64 { return db.barrier.scratch.add(0) }

// IsStarved reports whether a compaction has recently failed for lack of space.
func (db *DB) IsStarved() bool {
	s := &db.barrier.scratch
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.starvedAt) < 2*starvedPause
}

// measureScratchTable returns the size of a file whose deletion gives such space back.
func (f *barrier) measureScratchTable(name string) int64 {
	if !strings.HasSuffix(name, ".sst") || f.scratch.add(0) == 0 {
		return 0
	}
	info, err := f.Stat(name)
	if err != nil {
		return 0
	}
	return info.Size()
}

// scratchFile is the output of a compaction.
type scratchFile struct {
	vfs.File
	f       *barrier
	written int64
}

func (w *scratchFile) Write(p []byte) (int, error) {
	before := w.written
	w.written += int64(len(p))
	if w.written/scratchStep > before/scratchStep {
		if du, err := w.f.GetDiskUsage(w.f.dir); err == nil && du.AvailBytes < leftByCompactions+uint64(len(p)) {
			w.f.scratch.recordStarved()
			return 0, errNoScratchSpace
		}
	}
	if before >= scratchStep {
		w.f.scratch.add(int64(len(p)))
	} else if w.written >= scratchStep { // smaller tables are not worth counting
		w.f.scratch.add(w.written)
	}
	return w.File.Write(p)
}

// DiskBytes returns the size of the tables, the logs and the journal, without the output of a running compaction. A closed database has none.
func (db *DB) DiskBytes() (sum int64) {
	_ = db.whileOpen(func() error {
		m := db.Metrics()
		sum = int64(m.DiskSpaceUsage()) - m.Compact.InProgressBytes
		return nil
	})
	if j := db.barrier.journal.Load(); j != nil {
		sum += j.Bytes()
	}
	return sum
}
