package session

import (
	"errors"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestImport: an imported session queues messages for the first connect of its client. Until then
// another import changes the session, afterwards none does.
func TestImport(t *testing.T) {
	n := newNode(t, durable)
	id := message.SessionID{ClientID: "c"}
	do := func(try bool, want message.Import, filters ...string) {
		t.Helper()
		var subs []message.Subscription
		for _, f := range filters {
			subs = append(subs, message.Subscription{Filter: f, QoS: 1})
		}
		got, err := n.m.Import(t.Context(), id, subs, try)
		if err != nil || got != want {
			t.Errorf("importing %v: %d, %v; want %d", filters, got, err, want)
		}
	}
	do(true, message.ImportCreated, "a", "b")
	if subs := n.router.Subscriptions(id); len(subs) > 0 {
		t.Errorf("a trial has made %v", subs)
	}
	do(false, message.ImportCreated, "a", "b")
	do(false, message.ImportUnchanged, "b", "a")
	do(true, message.ImportUpdated, "a", "d")
	do(false, message.ImportUpdated, "a", "d")
	var filters []string
	for _, s := range n.router.Subscriptions(id) {
		filters = append(filters, s.Filter)
	}
	if slices.Sort(filters); !slices.Equal(filters, []string{"a", "d"}) {
		t.Errorf("subscriptions %v", filters)
	}
	if i, ok := n.m.Get(id); !ok || i.State != queue.Offline || i.OfflineSince.IsZero() {
		t.Errorf("the session is %+v", i)
	}

	p := n.join(packet.V311, &packet.Connect{ClientID: "p", CleanStart: true})
	p.send(&packet.Publish{Topic: "d", Payload: []byte("waited"), QoS: 1, PacketID: 1})
	expect[*packet.Ack](p)
	c := n.dial(packet.V311)
	if ack := c.connect(&packet.Connect{ClientID: "c"}); !ack.SessionPresent {
		t.Error("the client is told that it has no session")
	}
	if m := expect[*packet.Publish](c); string(m.Payload) != "waited" {
		t.Errorf("got %q", m.Payload)
	}
	do(false, message.ImportKept, "x")
}

// TestImportThatFailsLeavesNothing: a session with a part of its subscriptions would look complete
// to its client.
func TestImportThatFailsLeavesNothing(t *testing.T) {
	n := newNode(t, durable)
	id := message.SessionID{ClientID: "c"}
	n.registrar.err = errors.New("no majority")
	if _, err := n.m.Import(t.Context(), id, []message.Subscription{{Filter: "a"}}, false); err == nil {
		t.Error("imported without a majority")
	}
	if _, ok := n.m.Get(id); ok {
		t.Error("there is a session")
	}
}

func TestImportRefusesReservedIDs(t *testing.T) {
	n := newNode(t, durable)
	for _, id := range []string{message.BridgePrefix + "a", message.WorkerPrefix + "a"} {
		if _, err := n.m.Import(t.Context(), message.SessionID{ClientID: id}, nil, false); err == nil {
			t.Errorf("%s was imported", id)
		}
	}
}
