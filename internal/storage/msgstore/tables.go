package msgstore

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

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
