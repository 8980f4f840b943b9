package payloadfile

import (
	"cmp"
	"slices"
	"sync"
)

// extent is a range of bytes in the file.
type extent struct{ offset, size int64 }

func (e extent) end() int64 { return e.offset + e.size }

// space decides where payloads are written. The zero value is an empty file.
type space struct {
	mu  sync.Mutex
	end int64 // of the last extent in use
	// gaps are the free extents before end, in order. No two of them touch.
	gaps []extent
}

// allocate takes the first gap that is large enough, which keeps the end of the file free.
func (s *space) allocate(size int64) extent {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.gaps, func(gap extent) bool { return gap.size >= size })
	if i < 0 {
		s.end += size
		return extent{s.end - size, size}
	}
	gap := s.gaps[i]
	if s.gaps[i] = (extent{gap.offset + size, gap.size - size}); gap.size == size {
		s.gaps = slices.Delete(s.gaps, i, i+1)
	}
	return extent{gap.offset, size}
}

// release frees a result of allocate.
func (s *space) release(e extent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	from, _ := slices.BinarySearchFunc(s.gaps, e, func(a, b extent) int { return cmp.Compare(a.offset, b.offset) })
	to := from
	if to < len(s.gaps) && s.gaps[to].offset == e.end() {
		e.size += s.gaps[to].size
		to++
	}
	if from > 0 && s.gaps[from-1].end() == e.offset {
		from--
		e = extent{s.gaps[from].offset, s.gaps[from].size + e.size}
	}
	if e.end() == s.end {
		s.end, s.gaps = e.offset, s.gaps[:from]
		return
	}
	s.gaps = slices.Replace(s.gaps, from, to, e)
}
