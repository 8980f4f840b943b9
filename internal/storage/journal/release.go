package journal

import "slices"

// This file gives the space of old records back.

// spareSegments is the size of the files that are kept for reuse, as a multiple of Options.SegmentBytes.
const spareSegments = 6

// Release gives up the records below a key. They must never be needed again, even after a power failure, because their files may be
// overwritten at once. It does nothing while the journal is pinned, so the caller should repeat it from time to time.
func (j *Journal) Release(below uint64) error {
	return j.change(func() error {
		if j.pins > 0 {
			return nil
		}
		j.from = max(j.from, below)
		n := j.countReleasable(j.from)
		var unwanted []segment
		for _, s := range j.segments[:n] {
			if s.isReusable {
				j.spares = append(j.spares, s)
			} else {
				unwanted = append(unwanted, s)
			}
		}
		j.segments = slices.Delete(j.segments, 0, n)
		for limit := spareSegments * j.o.SegmentBytes(); sumFileBytes(j.spares) > limit; {
			unwanted, j.spares = append(unwanted, j.spares[0]), j.spares[1:]
		}
		j.removeSegments(unwanted)
		return nil
	})
}

// countReleasable returns the number of segments that have only keys below a key. A segment is needed until the link of its successor
// is on the disk, because the journal would otherwise have no segment after a crash.
func (j *Journal) countReleasable(below uint64) (n int) {
	for n+1 < len(j.segments) && j.segments[n+1].previousKey < below && j.segments[n+1].number <= j.synced.last.Segment {
		n++
	}
	return n
}

func sumFileBytes(list []segment) (sum int64) {
	for _, s := range list {
		sum += max(s.fileBytes, s.size)
	}
	return sum
}

// Bytes returns the size of all files, including the spare ones. It does not wait for the disk.
func (j *Journal) Bytes() int64 { return j.bytes.Load() }

// Usage describes the files of a journal.
type Usage struct {
	// Kept is the part of the journal that a start would read, and Releasable the part of that which Release would give up. Their unit
	// is a segment of full size. A short segment counts as an eighth at least, so that the files of many short openings add up.
	Kept, Releasable float64
}

// Measure returns the usage with regard to a call of Release.
func (j *Journal) Measure(below uint64) Usage {
	defer j.lock()()
	var u Usage
	releasable, full := j.countReleasable(below), float64(j.o.SegmentBytes())
	for i, s := range j.segments {
		share := max(float64(s.size)/full, 1.0/8)
		if u.Kept += share; i < releasable {
			u.Releasable += share
		}
	}
	return u
}
