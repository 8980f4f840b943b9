package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// readDeviceEvent returns the last two levels of the topic of the next event about a device.
func (c *client) readDeviceEvent() string {
	for {
		if p, ok := c.read().(*packet.Publish); ok {
			c.write(&packet.Ack{Kind: packet.TypePuback, PacketID: p.PacketID})
			if _, event, _ := strings.Cut(p.Topic, "/clients/"); strings.HasPrefix(event, "device") {
				return event
			}
		}
	}
}

func TestByTopicGivesPresenceOfClientToOneWorker(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		if dispatch.HashTopic("$SYS/brokers/a@x/clients/c/connected") != dispatch.HashTopic("$SYS/brokers/b@y/clients/c/disconnected") {
			t.Error("the events of two nodes have different hashes")
		}
		b := serveRuledBroker(t, "presence_events = on", "shared_subscription_policy = by_topic")
		b.setRule("ann", "$SYS/#", "read")
		first, _ := b.join("first", "ann", 0)
		second, _ := b.join("second", "ann", 0)
		first.watch("$share/g/$SYS/brokers/+/clients/+/+")
		second.watch("$share/g/$SYS/brokers/+/clients/+/+")
		used := map[*client]bool{}
		for i := range 12 {
			id, worker := fmt.Sprint("device", i), first
			if dispatch.Weight(dispatch.Hash("second"), dispatch.Hash(id)) > dispatch.Weight(dispatch.Hash("first"), dispatch.Hash(id)) {
				worker = second
			}
			used[worker] = true
			device, _ := b.join(id, "eve", 0)
			device.write(&packet.Disconnect{})
			if got := worker.readDeviceEvent() + " " + worker.readDeviceEvent(); got != id+"/connected "+id+"/disconnected" {
				t.Fatalf("the worker for %s got %s", id, got)
			}
		}
		if len(used) != 2 {
			t.Error("one worker got all events")
		}
	})
}
