package meta

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestTombstonesAreBounded: while a member is away, possibly for ever, each client with a new name
// leaves a tombstone.
func TestTombstonesAreBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := cluster(t, 3, func(c *Config) { c.MaxTombstones = 20 })
	lead := leaderOf(t, nodes)
	for _, n := range nodes {
		if n != lead {
			n.crash()
			break
		}
	}
	for i := range 40 {
		r := RegisterRequest{ID: sid(fmt.Sprint("c", i))}
		reg, err := lead.store.Register(t.Context(), r, Options{})
		if err == nil {
			_, err = lead.store.EndRegistration(t.Context(), EndRegistrationRequest{ID: r.ID, Epoch: reg.Epoch, At: time.Now()})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	poll.Until(t, "the oldest tombstones are forgotten", func() bool { return lead.store.View().CountTombstones() <= 20 })
	if n := lead.store.View().CountTombstones(); n < 15 {
		t.Errorf("%d are left, want those that may stay", n)
	}
	if n := lead.store.counters.tombstonesForgotten.Value(); n < 20 {
		t.Errorf("%d are counted", n)
	}
}
