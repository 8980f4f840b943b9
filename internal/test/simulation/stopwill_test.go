package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// The delay of a will ends at various moments of a planned stop, which a slow network draws out.
func TestWillFallsDueDuringAStop(t *testing.T) {
	t.Parallel()
	settings := allowAllInNetsplit()
	settings["shutdown_timeout"] = "30s"
	for lead := 20 * time.Millisecond; lead < 200*time.Millisecond; lead += 30 * time.Millisecond {
		bubble(t, simulation.Options{Nodes: 2, Settings: settings}, func(c *simulation.Cluster) {
			s := newWillScene(c, 1)
			c.Net.SetLoss(0)
			s.device.Drop()
			time.Sleep(time.Second - lead)
			c.Net.SetDelay(50 * time.Millisecond)
			s.node.Stop()
			s.expectWills(5*time.Second, 1)
			mustStart(c, s.node)
			s.expectWills(5*time.Second, 1)
		})
	}
}
