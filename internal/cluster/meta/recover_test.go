package meta

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// alone stops the second of two nodes and waits until the first has detected the loss of the
// quorum.
func alone(t *testing.T, dead, survivor *testNode) {
	t.Helper()
	dead.crash()
	poll.Until(t, "the quorum is lost", func() bool { return !survivor.store.Status().Quorum })
}

// TestRecover: one of two nodes continues in its process, with all changes that both had committed
// and those it answered alone. It does so after a crash too, and accepts a new member.
func TestRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 2, func(c *Config) { c.NetsplitGrace = time.Second })
		a, b := nodes[0], nodes[1]
		mustRegister(t, a, durable("before"), Options{})
		mustRegister(t, b, durable("theirs"), Options{})
		alone(t, b, a)
		poll.Until(t, "it is cut off", func() bool { return a.store.IsIsolated() })
		mustRegister(t, a, durable("overlay"), Options{WithoutQuorum: true})
		if _, err := a.store.Recover(t.Context(), []message.NodeID{b.id}); err != nil {
			t.Fatal(err)
		}
		check := func(when string) {
			t.Helper()
			st := a.store.Status()
			if !st.Quorum || !st.Leads || st.Generation.Number != 1 || len(a.store.Members()) != 1 {
				t.Errorf("%s: %+v, members %d", when, st, len(a.store.Members()))
			}
			for _, c := range []string{"before", "theirs", "overlay"} {
				if s, ok := a.store.Session(sid(c)); !ok || s.Epoch.Index >= state.OverlayIndex(0) {
					t.Errorf("%s: session %s: %+v", when, c, s)
				}
			}
			p := a.store.View().GenerationEnds()
			if len(p) != 1 || len(p[0].Gone) != 1 || p[0].GetGone()[0].GetId() != uint64(b.id) || !a.store.View().HasFormerGeneration(message.Generation{}) {
				t.Errorf("%s: generation ends %+v", when, p)
			}
		}
		check("recovered")
		first := a.store.Status().Generation
		mustRegister(t, a, durable("after"), Options{})
		a.crash()
		a.start()
		check("after a crash")
		if g := a.store.Status().Generation; g != first {
			t.Errorf("generation %+v became %+v", first, g)
		}
		fresh := a.net.node(3).start()
		fresh.join(t, a)
		poll.Until(t, "the fresh node votes", func() bool { return len(a.store.Status().Voters) == 2 })
		for _, n := range []*testNode{a, fresh} {
			if _, ok := n.store.Session(sid("after")); !ok || n.store.Status().Generation != first {
				t.Errorf("node %d: %+v", n.id, n.store.Status())
			}
		}
	})
}

// TestRecoverIsRefused: there is no recovery while a leader has a majority.
func TestRecoverIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 2)
		if _, err := nodes[0].store.Recover(t.Context(), []message.NodeID{2}); !errors.Is(err, ErrQuorum) {
			t.Error(err)
		}
		if n := len(nodes[0].store.Members()); n != 2 {
			t.Errorf("%d members", n)
		}
	})
}
