package meta

import (
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestRacingRegistrations: several clients register one id through all nodes at the same time. All
// succeed, with different epochs.
func TestRacingRegistrations(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := cluster(t, 3)
	var all sync.WaitGroup
	var mu sync.Mutex
	seen := map[message.Epoch]int{}
	for i := range 60 {
		all.Go(func() {
			reg, err := nodes[i%3].store.Register(t.Context(), durable("c"), Options{})
			mu.Lock()
			defer mu.Unlock()
			if seen[reg.Epoch]++; err != nil || seen[reg.Epoch] > 1 {
				t.Errorf("registration %d: epoch %v, given %d times, %v", i, reg.Epoch, seen[reg.Epoch], err)
			}
		})
	}
	all.Wait()
}
