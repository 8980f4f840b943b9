package meta

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func older(c *Config) { c.MaxLevel = state.LevelFirst }

// TestRollingUpgrade: during an upgrade, node by node, each upgraded node awaits the level.
// It rises when the last node is upgraded, and then no older node can join.
func TestRollingUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3, older)
		change := func(n *testNode, value string) error {
			_, err := n.store.PutBan(t.Context(), &ban.Ban{Target: ban.Target{Kind: ban.ByClient, Name: value}})
			return err
		}
		setRoutes := func(n *testNode) {
			t.Helper()
			index, err := n.store.SetRoutes(t.Context(), "", []string{"a", "b", "c"}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			if err := n.store.WaitVisible(t.Context(), index); err != nil {
				t.Fatal(err)
			}
			for _, o := range nodes {
				for _, f := range []string{"a", "b", "c"} {
					if !o.rec.hasRoute(f, n.id) {
						t.Errorf("node %d does not know that %d wants %s", o.id, n.id, f)
					}
				}
			}
		}
		for i, n := range nodes {
			for _, upgraded := range nodes[:i] {
				if !upgraded.store.AwaitsLevel() {
					t.Fatalf("node %d would serve although %d is not upgraded", upgraded.id, n.id)
				}
			}
			n.stop()
			n.start()
			poll.Until(t, "it is back", func() bool { return n.store.Status().Quorum && !n.store.Status().Provisional })
			mustRegister(t, n, durable("c"), Options{})
			setRoutes(n)
			time.Sleep(2 * trimEvery) // the leader has compared the levels
		}
		for _, n := range nodes {
			poll.Until(t, "the level is raised", func() bool { return n.store.Level() == state.LevelOfPreviousRelease && !n.store.AwaitsLevel() })
		}
		if err := change(nodes[1], "20"); err != nil {
			t.Fatal(err)
		}
		setRoutes(nodes[1])
		for _, n := range nodes {
			poll.Until(t, "every node has the ban", func() bool { return len(n.store.View().Bans()) == 1 })
			select {
			case err := <-n.fatal:
				t.Errorf("node %d: %v", n.id, err)
			default:
			}
		}

		late := nodes[0].net.node(4).start(older)
		conn, err := late.dial(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		_, err = requestAdd(t.Context(), conn, state.Member{ID: 4, Name: "n4", Address: late.address(), Level: late.store.cfg.MaxLevel})
		if !errors.Is(err, state.ErrOldMember) {
			t.Errorf("an older node joins: %v", err)
		}
		if n := len(leaderOf(t, nodes).store.leading.Load().raftNode.servers()); n != 3 {
			t.Errorf("%d servers after a refused join", n)
		}
	})
}

func TestLevelWaitsForFinalize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		previous := func(c *Config) { c.MaxLevel = state.LevelOfPreviousRelease }
		nodes := cluster(t, 2, previous)
		a, b := nodes[0], nodes[1]
		restart := func(n *testNode, options ...func(*Config)) {
			n.stop()
			n.start(options...)
			time.Sleep(time.Minute) // the leader compares the levels many times
			if got := a.store.View().Level(); got != state.LevelOfPreviousRelease || a.store.IsFinalized() {
				t.Fatalf("the cluster has level %d", got)
			}
			expectJournalStart(t, n, journalStartV06)
		}
		restart(a)
		restart(b)
		restart(b, previous)
		if err := a.store.Finalize(t.Context()); !errors.Is(err, state.ErrOldMember) {
			t.Errorf("after a member has gone back: %v", err)
		}
		restart(b)
		if err := a.store.Finalize(t.Context()); err != nil || !a.store.IsFinalized() || !b.store.IsFinalized() || a.store.IsFinalizePending() {
			t.Errorf("not all members have the new level: %v", err)
		}
		expectJournalStart(t, a, journalStartV06)
		expectJournalStart(t, b, journalStartV06)
	})
}

func expectJournalStart(t *testing.T, n *testNode, want string) {
	t.Helper()
	if got, err := os.ReadFile(n.store.path(journalFile)); string(got) != want {
		t.Errorf("the journal of node %d is %q, want %q (%v)", n.id, got, want, err)
	}
}

// TestDowngradeStopsTheNode: a member that returns to an older version must stop, and not skip
// commands.
func TestDowngradeStopsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t).node(1).start()
		cfg := n.store.cfg
		n.stop()
		older(&cfg)
		_, cfg.Transport = raft.NewInmemTransport(raft.ServerAddress(cfg.Address))
		if s, err := Open(cfg); err == nil {
			t.Error("it opens with a part of its log", s.Close())
		} else if !errors.Is(err, state.ErrUnknownCommand) {
			t.Error(err)
		}
	})
}

// TestDroppedCommandsFreeTheirPlaces: commands that are dropped when the quorum is lost free their
// permits.
func TestDroppedCommandsFreeTheirPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 2, func(c *Config) { c.MaxPending = 1 })
		a, b := nodes[0], nodes[1]
		b.crash()
		poll.Until(t, "nobody leads", func() bool { return !a.store.Status().Quorum })
		for range 2 {
			if _, err := a.store.PutKey(t.Context(), &state.Key{Scope: "s"}); !errors.Is(err, ErrNoQuorum) {
				t.Fatal(err)
			}
		}
		b.start()
		poll.Until(t, "quorum is back", func() bool { return a.store.Status().Quorum })
		if _, err := a.store.PutKey(t.Context(), &state.Key{Scope: "s"}); err != nil {
			t.Fatal(err)
		}
	})
}
