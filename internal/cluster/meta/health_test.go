package meta

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestStalled: only states that a restart can end count as stalled.
func TestStalled(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	look := func(t *testing.T, n *testNode, what string, want bool) {
		t.Helper()
		time.Sleep(2 * stalledAfter)
		if err := n.store.StallError(); (err != nil) != want {
			t.Errorf("%s: %v", what, err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		lone := newNetwork(t).node(1).start(func(c *Config) { c.Disk, c.NetsplitGrace = fullDisk{SystemDisk(), &full}, time.Second })
		look(t, lone, "a node that has nothing to do", false)
		full.Store(true)
		go func() { _, _ = lone.store.Register(t.Context(), durable("c"), Options{}) }()
		look(t, lone, "a disk without room", false)
		if lone.store.LogError() == nil {
			t.Error("nothing says that the log cannot be written")
		}
		full.Store(false)
		look(t, lone, "room again", false)
		mustRegister(t, lone, durable("d"), Options{})
		if err := lone.store.raftNode.raft.Shutdown().Error(); err != nil {
			t.Fatal(err)
		}
		look(t, lone, "a Raft instance that has ended", true)
	})
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3)
		lead := leaderOf(t, nodes)
		rest := except(nodes, lead)
		look(t, rest[0], "a follower", false)
		if err := rest[0].store.raftNode.raft.Shutdown().Error(); err != nil {
			t.Fatal(err)
		}
		look(t, rest[0], "a follower whose Raft instance has ended, while the others have a leader", true)
		rest[1].crash()
		look(t, lead, "no majority", false)
	})
}
