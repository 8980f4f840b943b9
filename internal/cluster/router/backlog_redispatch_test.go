package router

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// setConnected applies the event that a group member came online or went offline.
func (w *world) setConnected(id string, node message.NodeID, online bool) {
	s := &state.Session{ID: clientID(id), Owner: node, Durable: true}
	if !online {
		s.OfflineSince = 1
	}
	w.Apply(2, []state.Event{state.SessionChanged{New: s}})
}

// TestMemberComesOnline: when a group member comes online on any node, the queues of the offline
// members on this node are redispatched, at most once per pause if the member reconnects again and
// again.
func TestMemberComesOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.joinGroup(self, false, "a", "b", "back")
		w.joinGroup(other, false, "there", "late")
		asked := func() int {
			synctest.Wait()
			w.queues.mu.Lock()
			defer w.queues.mu.Unlock()
			return len(w.queues.redispatchedFrom)
		}
		if n := asked(); n != 0 {
			t.Fatalf("asked %d times though nobody is online", n)
		}
		w.setConnected("there", other, true)
		if n := asked(); n != 1 || !slices.Equal(w.queues.redispatchedFrom[0], []message.SessionID{clientID("a"), clientID("b"), clientID("back")}) {
			t.Fatalf("a member is online on another node: %v", w.queues.redispatchedFrom)
		}
		for range 1000 {
			w.setConnected("back", self, false)
			w.setConnected("back", self, true)
			w.setConnected("late", other, true)
		}
		if n := asked(); n != 1 {
			t.Errorf("asked %d times within the pause", n)
		}
		time.Sleep(10 * redispatchPause)
		if n := asked(); n != 3 || !slices.Equal(w.queues.redispatchedFrom[2], []message.SessionID{clientID("a"), clientID("b")}) {
			t.Errorf("when it is over: %v", w.queues.redispatchedFrom)
		}
		if len(w.backlogRedispatch.runsLeft) != 0 {
			t.Errorf("remembered for ever: %v", w.backlogRedispatch.runsLeft)
		}
	})
}
