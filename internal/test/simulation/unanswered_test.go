package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// A node that serves alone cannot know whether its partner has delivered an offer that it has not answered. That message therefore
// waits in its own outbox, and does not count as one from a second copy.
func TestUnansweredOfferWaitsForTheEndOfACut(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: servingAlone}, func(c *simulation.Cluster) {
		home, other := c.Nodes[0], c.Nodes[1]
		awaitCopies(c)
		sub, pub := connect(c, "sub", 5, true, home), connect(c, "pub", 5, false, other)
		subscribe(c, sub, "t", 2)
		publish(c, pub, "t", "answered", 2, false)
		time.Sleep(time.Second)

		c.Net.Partition(home.Name, other.Name)
		publish(c, pub, "t", "unanswered", 2, false)
		c.Split([]*simulation.Node{home}, []*simulation.Node{other})
		time.Sleep(10 * time.Second)
		publish(c, pub, "t", "later", 2, false)
		sub.Disconnect()
		c.Await("the subscriber changes sides", func() error {
			_, err := sub.Connect(other)
			return err
		})
		time.Sleep(10 * time.Second)
		expectOnly(c, sub, "answered", "unanswered")
		if n := metric(c, "cluster_messages_from_copy_uncertain"); n != 0 {
			c.T.Errorf("%d messages count as fetched from the copy", n)
		}
		c.Heal()
		c.AwaitSettled()
		expectOnly(c, sub, "answered", "unanswered", "later")
	})
}
