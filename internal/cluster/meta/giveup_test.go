package meta

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// recoverWithoutSecond starts two nodes, stops the second, and recovers the cluster without it.
func recoverWithoutSecond(t *testing.T) (a, b *testNode) {
	t.Helper()
	nodes := cluster(t, 2, func(c *Config) { c.NetsplitGrace = time.Second })
	a, b = nodes[0], nodes[1]
	alone(t, b, a)
	poll.Until(t, "it is cut off", a.store.IsIsolated)
	if _, err := a.store.Recover(t.Context(), []message.NodeID{b.id}); err != nil {
		t.Fatal(err)
	}
	return a, b
}

// resetWatcher is an observer that calls a function before each Reset.
type resetWatcher struct {
	Observer
	before func()
}

func (w resetWatcher) Reset(index uint64, v *state.View) {
	w.before()
	w.Observer.Reset(index, v)
}

// TestGivenUpViewEndsLast: a node that has joined again reports its former view until the observer has the
// cluster's. Otherwise the node would route messages from other nodes without knowing their subscribers.
func TestGivenUpViewEndsLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := recoverWithoutSecond(t)
		var isJoining, wasReported atomic.Bool
		b.start(func(c *Config) {
			c.Observer = resetWatcher{c.Observer, func() {
				if isJoining.Load() && !b.store.Stage().IsGivenUp() && b.store.Stage().HasGivenUpView() {
					wasReported.Store(true)
				}
			}}
		})
		if err := b.store.GiveUp(); err != nil {
			t.Fatal(err)
		}
		isJoining.Store(true)
		b.join(t, a)
		poll.Until(t, "the former view has ended", func() bool { return !b.store.Stage().HasGivenUpView() })
		if !wasReported.Load() {
			t.Error("the former view ended before the observer had the new one")
		}
	})
}
