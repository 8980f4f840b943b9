package simulation_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestRestartedNodeKeepsItsRulesDuringAnElection needs a rule that is in the log behind the last snapshot, and no later change of the rules.
func TestRestartedNodeKeepsItsRulesDuringAnElection(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, ConfigFiles: simulation.InstalledFiles(t, 3, false)}, func(c *simulation.Cluster) {
		for _, command := range installation.ListCommands() {
			if err := c.Nodes[0].Run(command); err != nil {
				c.T.Fatal(err)
			}
		}
		leader := c.Leader()
		restarted := c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)]
		restarted.Stop()
		if err := restarted.Start(); err != nil {
			c.T.Fatal(err)
		}
		publisher := c.Client("publisher", 5, true)
		publisher.User, publisher.Password = installation.User, installation.Password
		if _, err := publisher.Connect(restarted); err != nil {
			c.T.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopping.Go(leader.Stop)
		var sent []*simulation.Sending
		for i := range 500 {
			time.Sleep(2 * time.Millisecond)
			sent = append(sent, publisher.Publish("jobs/a", fmt.Sprint(i), 2, false))
		}
		for _, s := range sent {
			if !kept(publisher, s) {
				c.T.Fatalf("message %s was refused with 0x%02X\n%s", s.Payload, byte(s.Refused), c.History.About(40))
			}
		}
	})
}
