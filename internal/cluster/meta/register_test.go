package meta

import (
	"errors"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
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

// Each deletion of a group has its own condition and its own result.
func TestDeleteSessions(t *testing.T) {
	n := cluster(t, 1)[0]
	var list []*state.Session
	for _, name := range []string{"a", "returns", "c"} {
		mustRegister(t, n, durable(name), Options{})
		s, _ := n.store.Session(durable(name).ID)
		list = append(list, s)
	}
	mustRegister(t, n, durable("returns"), Options{})
	for i, err := range n.store.DeleteSessions(t.Context(), list) {
		want := map[bool]error{true: state.ErrStaleEpoch}[i == 1]
		if _, exists := n.store.Session(list[i].ID); !errors.Is(err, want) || exists != (want != nil) {
			t.Errorf("%s: exists %v, %v", list[i].ID, exists, err)
		}
	}
}
