package msgstore

import (
	"cmp"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/latch"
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
