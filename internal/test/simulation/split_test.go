package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestHalves are the cases of VerneMQ's vmq_swc_store_SUITE in which four nodes fall
// into halves that go on, by their names: afterwards all agree.
func TestHalves(t *testing.T) {
	t.Parallel()
	allow := map[string]string{"allow_register_during_netsplit": "on", "allow_publish_during_netsplit": "on", "allow_subscribe_during_netsplit": "on"}
	bubble(t, simulation.Options{Seed: 41, Nodes: 4, Settings: allow}, func(c *simulation.Cluster) {
		left, right := c.Nodes[:2], c.Nodes[2:]
		one, two := connect(c, "one", 5, false, left[0]), connect(c, "two", 5, false, right[0])
		publish(c, one, "partitioned_delete", "old", 1, true)
		publish(c, one, "siblings", "old", 1, true)
		c.Split(left, right)
		c.Await("neither half has a majority", func() error {
			for _, n := range c.Nodes {
				if n.Parts().Meta.Status().NetsplitSince.IsZero() {
					return fmt.Errorf("%s has one", n.Name)
				}
			}
			return nil
		})
		publish(c, one, "partitioned_cluster", "left", 1, true)
		publish(c, two, "partitioned_delete", "", 1, true)
		publish(c, one, "siblings", "left", 1, true)
		time.Sleep(time.Second)
		publish(c, two, "siblings", "right", 1, true)
		has := func(n *simulation.Node, want ...string) func() error {
			return func() error {
				var got []string
				n.Parts().Meta.View().AllRetained(func(m *message.Packed) bool {
					got = append(got, m.Topic()+" "+readRetained(n, m.Topic()))
					return true
				})
				if !slices.Equal(got, want) {
					return fmt.Errorf("%s has %v, want %v", n.Name, got, want)
				}
				return nil
			}
		}
		c.Await("a half has what was written there", has(left[0], "partitioned_cluster left", "partitioned_delete old", "siblings left"))
		c.Await("and only that", has(right[0], "siblings right"))
		c.Heal()
		for _, n := range c.Nodes {
			c.Await("all agree", has(n, "partitioned_cluster left", "siblings right"))
		}
	})
}
