package simulation_test

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// An older version stored the packet identifier first, and then the message for each receiver.
func TestInterruptedRoutingOfAnOlderVersionIsCompleted(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 1}, func(c *simulation.Cluster) {
		n, id := c.Nodes[0], message.ID{Origin: 5, Incarnation: 1, Sequence: 1}
		served, missed, pub := leaveSession(c, "served", n), leaveSession(c, "missed", n), connect(c, "pub", 5, true, n)
		pub.Disconnect()
		b := n.Parts().Store.NewBatch()
		b.PutInbound(message.SessionID{ClientID: "pub"}, 1, msgstore.Inbound{ID: id})
		b.PutRecord(append(id.AppendBinary([]byte("d")), "s\x00served"...), []byte{})
		b.PutRecord([]byte("aupgrade"), []byte{})
		n.Parts().Store.Commit(b, nil)
		n.Stop()
		mustStart(c, n)
		for _, cl := range []*simulation.Client{served, missed, pub} {
			mustResume(c, cl, n)
		}
		publish(c, pub, "t", "interrupted", 2, false)
		publish(c, pub, "t", "new", 2, false)
		expectOnly(c, served, "new")
		expectOnly(c, missed, "interrupted", "new")
	})
}
