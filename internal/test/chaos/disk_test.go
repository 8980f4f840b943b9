package chaos

import (
	"context"
	"fmt"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestNearlyFullDisk: with less free space than message_store.min_free_space, messages that have to
// be stored are refused with a reason, and a gauge is set. Messages for clean sessions are
// delivered.
func TestNearlyFullDisk(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	w := newWorld(t, "message_store.min_free_space = 1000000GB")
	durable := newSubscriber("durable", packet.V5, w.h, func() {}, w.node.MQTT)
	if err := durable.subscribe(ctx); err != nil {
		t.Fatal(err)
	}
	err := poll.Await(ctx, func() error {
		m, err := w.node.Counters(ctx)
		if err == nil && m["message_store_unavailable"] != 1 {
			err = fmt.Errorf("message_store_unavailable is %d", m["message_store_unavailable"])
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := w.h.connect(ctx, w.node.MQTT, &packet.Connect{Version: packet.V5, ClientID: "clean", CleanStart: true, ReceiveMaximum: 20})
	if err != nil {
		t.Fatal(err)
	}
	defer c.nc.Close()
	for topic, want := range map[string]packet.Reason{"k/stored": packet.QuotaExceeded, "elsewhere": packet.NoMatchingSubscribers} {
		if err := c.send(&packet.Publish{Topic: topic, QoS: 1, PacketID: 1}); err != nil {
			t.Fatal(err)
		}
		if p, err := c.recv(); err != nil {
			t.Error(err)
		} else if a, ok := p.(*packet.Ack); !ok || a.Reason != want {
			t.Errorf("%s: %+v, want reason %v", topic, p, want)
		}
	}
}
