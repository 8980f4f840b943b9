package session

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The cluster pauses publishers when it has just lost a node. Each of them may send a large message then.
func TestDeferredLargePacketsShareTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const publishers, size = 12, 900 << 10
		n := newNode(t)
		n.m.cfg.Budget = budget.New(64 << 20)
		pool, large := &n.m.cfg.Budget.Incoming, packet.Append(nil, packet.V5, &packet.Publish{Topic: "t", QoS: 1, PacketID: 1, Payload: make([]byte, size)})
		n.m.PausePublishes(true, true)
		var clients []*client
		for i := range publishers {
			c := n.join(packet.V5, &packet.Connect{ClientID: fmt.Sprint("c", i)})
			clients = append(clients, c)
			go c.nc.Write(large)
			synctest.Wait()
		}
		if received := n.metric("bytes_received"); received > pool.Limit()+3*size || pool.Used() < size {
			t.Errorf("the node has read %d bytes and counts %d, with a share of %d", received, pool.Used(), pool.Limit())
		}
		n.m.PausePublishes(false, false)
		for _, c := range clients {
			if ack := expect[*packet.Ack](c); ack.Reason.Failed() {
				t.Errorf("a publisher got %v", ack.Reason)
			}
		}
		if synctest.Wait(); pool.Used() != 0 {
			t.Errorf("%d bytes are still counted", pool.Used())
		}
	})
}
