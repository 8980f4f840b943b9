package simulation_test

import (
	"errors"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// A forced recovery closes the links between the survivors for a moment. A node whose copy is used then has to restart.
func TestRecoveryFencesNoSurvivor(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		bubble(t, simulation.Options{Seed: seed, Nodes: 4, Settings: map[string]string{"netsplit_grace": "1h"}}, func(c *simulation.Cluster) {
			holder, gone := holderOf(c, c.Nodes[0])
			f := newFailover(c, holder)
			for _, n := range c.Nodes {
				if n != f.home && n != holder {
					n.Kill()
				}
			}
			time.Sleep(3 * time.Second)
			connected := make(chan error)
			go func() {
				_, err := f.sub.Connect(holder)
				connected <- err
			}()
			if err := errors.Join(goOn(f.home, gone), <-connected); err != nil {
				c.T.Fatalf("seed %d: %v", seed, err)
			}
			f.check()
			if used := c.History.About(5, "restarting by itself"); used != "" {
				c.T.Errorf("seed %d: %s", seed, used)
			}
		})
	}
}

// The source learns of a fence while a third node is reading its queue. That node has to continue with the copy.
func TestClientWaitsForASourceThatRestartsItself(t *testing.T) {
	t.Parallel()
	for step := range 6 {
		bubble(t, simulation.Options{Nodes: 3}, func(c *simulation.Cluster) {
			holder, third := holderOf(c, c.Nodes[0])
			f := newFailover(c, third)
			replicas, source := holder.Parts().Holder, replica.TakeoverRequest{Node: f.home.Parts().Node}
			time.AfterFunc(time.Duration(step)*time.Millisecond, func() { replicas.TakeOver(source) })
			f.reconnect(third)
			if failures := c.History.About(5, "cannot be fetched"); failures != "" {
				c.T.Errorf("step %d: the client was served without its messages: %s", step, failures)
			}
		})
	}
}
