package state

import (
	"fmt"
	"testing"
)

// TestTombstonesGoInSteps: one client may leave a hundred thousand tombstones at once.
func TestTombstonesGoInSteps(t *testing.T) {
	s := New(nil)
	for i := range 5*maxTrim + 1 {
		s.tombstones.Set(fmt.Sprint(i), tombstone{index: uint64(i/100) + 1})
	}
	steps := s.TrimSteps(uint64(4 * maxTrim / 100))
	for _, index := range steps {
		before := s.tombstones.Len()
		s.trimTombstones(index)
		if n := before - s.tombstones.Len(); n > maxTrim+100 {
			t.Errorf("%d are forgotten at once", n)
		}
	}
	if n := s.tombstones.Len(); n != maxTrim+1 {
		t.Errorf("%d are left after %v", n, steps)
	}
}
