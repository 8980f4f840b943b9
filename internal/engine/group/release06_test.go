package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func withUnfinalizedPair(t *testing.T, test func(c *testCluster, a, b *node)) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.change(func() { c.isUnfinalized = true })
		test(c, a, b)
	})
}

// withEachProtocol is withPair for the order that pins keep too.
func withEachProtocol(t *testing.T, test func(c *testCluster, a, b *node)) {
	t.Run("grants", func(t *testing.T) { withPair(t, test) })
	t.Run("pins", func(t *testing.T) { withUnfinalizedPair(t, test) })
}

func TestGrantsTakeOverFromPins(t *testing.T) {
	withUnfinalizedPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5, RetriesRejected: true})
		w := b.join("w", durable2)
		a.publish("t:1", "t:2")
		w.expect("t:1")
		expectEqual(c.t, "nodes that have sent the notes of release 0.7", len(a.peers.statuses)+len(b.peers.statuses), 0)
		c.change(func() { c.isUnfinalized = false })
		awaitTicks(2)
		b.publish("t:3")
		w.expect()
		w.acknowledge("t:1")
		w.complete("t:2", "t:3")
	})
}
