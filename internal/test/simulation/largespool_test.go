package simulation_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// Large messages fill a page of the spool early. Neither the link nor a stand-in may take that for its end.
func TestSpoolOfLargeMessages(t *testing.T) {
	t.Parallel()
	for name, returns := range map[string]bool{"the node returns": true, "its copy is served": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 64, Nodes: 3}, func(c *simulation.Cluster) {
				f := newFailover(c, c.Nodes[1])
				home := f.home.Parts().Node
				f.home.Kill()
				time.Sleep(10 * time.Second)
				for _, letter := range []string{"a", "b", "c", "d", "e"} {
					f.sent = append(f.sent, strings.Repeat(letter, 300<<10))
					publish(c, f.pub, "t", f.sent[len(f.sent)-1], 2, false)
				}
				if page, err := c.Nodes[1].Parts().Spool.Read(home, 0, 64); len(page) >= 5 || !peer.IsFullPage(page, 64) {
					c.T.Errorf("a page has %d frames: %v", len(page), err)
				}
				if returns {
					startNode(c, f.home)
				}
				f.reconnect(c.Nodes[2])
			})
		})
	}
}
