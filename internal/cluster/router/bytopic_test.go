package router

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// newByTopic returns a world in which a group for device/+ has members a, b, …, in turn on another
// node and here, or with swapped here and on another node.
func newByTopic(t *testing.T, members int, swapped bool) *world {
	w := newWorld(t, func(cfg *testConfig) { cfg.Policy = dispatch.ByTopic })
	for i := range members {
		node := other
		if i%2 == 1 != swapped {
			node = self
		}
		w.joinFilter("device/+", node, true, string(rune('a'+i)))
	}
	return w
}

// findReceivers publishes a message to each of n topics and returns who gets it.
func (w *world) findReceivers(t *testing.T, n int) map[string]string {
	t.Helper()
	out := map[string]string{}
	for i := range n {
		w.forget()
		topic := fmt.Sprint("device/", i)
		w.publish(t, &message.Message{ID: message.ID{Sequence: uint64(i)}, Topic: topic})
		got := slices.Collect(maps.Keys(w.received()))
		for _, f := range w.links.sent {
			got = append(got, f.Session.ClientID)
		}
		if len(got) != 1 {
			t.Fatalf("%s goes to %v", topic, got)
		}
		out[topic] = got[0]
	}
	return out
}

// A topic goes to the same member from every node, whatever was published before.
func TestByTopic(t *testing.T) {
	const n = 1000
	w := newByTopic(t, 5, false)
	first := w.findReceivers(t, n)
	if d := cmp.Diff(first, w.findReceivers(t, n)); d != "" {
		t.Errorf("the second messages go elsewhere:\n%s", d)
	}
	if d := cmp.Diff(first, newByTopic(t, 5, true).findReceivers(t, n)); d != "" {
		t.Errorf("another node has other members for the topics:\n%s", d)
	}
	count := map[string]int{}
	for _, id := range first {
		count[id]++
	}
	for _, k := range count {
		if len(count) != 5 || k < n/5*3/4 || k > n/5*5/4 {
			t.Fatalf("the members have unequal shares of the topics: %v", count)
		}
	}
}

// Only the topics of a member move when it disconnects, and they return with it. A new member takes
// topics from the others and moves none between them.
func TestByTopicMovesFewTopics(t *testing.T) {
	const n = 300
	w := newByTopic(t, 5, false)
	before := w.findReceivers(t, n)
	w.joinFilter("device/+", self, false, "c")
	heirs := map[string]bool{}
	for topic, id := range w.findReceivers(t, n) {
		if before[topic] == "c" {
			heirs[id] = true
		} else if id != before[topic] {
			t.Errorf("without c, %s moves from %s to %s", topic, before[topic], id)
		}
	}
	if len(heirs) != 4 || heirs["c"] {
		t.Errorf("the topics of c go to %v, want all four others", heirs)
	}
	w.joinFilter("device/+", other, true, "c")
	if d := cmp.Diff(before, w.findReceivers(t, n)); d != "" {
		t.Errorf("c is back, on another node:\n%s", d)
	}
	w.joinFilter("device/+", self, true, "new")
	for topic, id := range w.findReceivers(t, n) {
		if id != "new" && id != before[topic] {
			t.Errorf("with a new member, %s moves from %s to %s", topic, before[topic], id)
		}
	}
}

// What a member with a full queue refuses goes to one other member for each topic, however many
// refuse. The next message is the member's again.
func TestByTopicWithFullQueues(t *testing.T) {
	for _, n := range []int{1, 10} {
		w := newByTopic(t, 13, false)
		before := w.findReceivers(t, 50)
		for i := range n {
			w.setRoom(string(rune('a'+i)), 0)
		}
		first := w.findReceivers(t, 50)
		if d := cmp.Diff(first, w.findReceivers(t, 50)); d != "" {
			t.Errorf("while %d are full, the second messages go elsewhere:\n%s", n, d)
		}
		for i := range n {
			w.setRoom(string(rune('a'+i)), -1)
		}
		if d := cmp.Diff(before, w.findReceivers(t, 50)); d != "" {
			t.Errorf("%d have room again:\n%s", n, d)
		}
	}
}
