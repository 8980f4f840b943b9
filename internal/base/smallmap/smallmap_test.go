package smallmap

import (
	"fmt"
	"testing"
)

// TestMap: a small and a large map behave alike.
func TestMap(t *testing.T) {
	for _, n := range []int{1, indexed, indexed + 1, 50 * indexed} {
		var m Map[string, int]
		for v := range 2 {
			for i := range n {
				if existed := m.Set(fmt.Sprint(i), v); existed != (v > 0) {
					t.Errorf("%d of %d existed: %v", i, n, existed)
				}
			}
		}
		seen := map[string]bool{}
		for k, v := range m.All() {
			seen[k] = v == 1
		}
		if m.Each(func(k string, v int) { seen[k] = seen[k] && v == 1 }); len(seen) != n || m.Len() != n {
			t.Errorf("%d seen, %d counted of %d", len(seen), m.Len(), n)
		}
		for i := range n {
			k := fmt.Sprint(i)
			if v, ok := m.Get(k); !ok || v != 1 || !seen[k] || !m.Delete(k) || m.Delete(k) {
				t.Errorf("%d of %d is not there once", i, n)
			}
			if _, ok := m.Get(k); ok {
				t.Errorf("%d of %d is there after Delete", i, n)
			}
		}
		if m.Len() != 0 || m.at != nil || cap(m.pairs) > 4*indexed {
			t.Errorf("after %d were deleted: %d left, room for %d", n, m.Len(), cap(m.pairs))
		}
	}
}
