package simulation_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// Large messages fill a page of the spool early. Neither the link nor a stand-in may take that for its end.
func TestSpoolOfLargeMessages(t *testing.T) {
	t.Parallel()
	for name, returns := range map[string]bool{"the node returns": true, "its copy is served": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 64, Nodes: 3}, func(c *simulation.Cluster) {
				f := newFailover(c, c.Nodes[1])
				f.home.Kill()
				time.Sleep(10 * time.Second)
				for _, letter := range []string{"a", "b", "c", "d", "e"} {
					f.sent = append(f.sent, strings.Repeat(letter, 300<<10))
					publish(c, f.pub, "t", f.sent[len(f.sent)-1], 2, false)
				}
				if returns {
					startNode(c, f.home)
				}
				f.reconnect(c.Nodes[2])
			})
		})
	}
}
