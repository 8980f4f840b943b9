package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// Every running member checks a join. Among four nodes, the removal of the previous disk is committed without the slow one.
func TestReplaceWithAMemberThatAppliesTheRemovalLate(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 4}, func(c *simulation.Cluster) {
		slow, lost := c.Nodes[2], c.Nodes[3]
		lost.Kill()
		lost.Wipe()
		if err := lost.Start(); err != nil {
			c.T.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		slow.SlowDownMetadata(time.Second)
		if _, err := c.Nodes[0].Parts().Members.Replacer.Replace(c.T.Context(), lost.FullName(), false, func(string) {}); err != nil {
			c.T.Fatalf("%v\n%s", err, c.History.About(40))
		}
		slow.SlowDownMetadata(0)
		c.AwaitSettled()
	})
}
