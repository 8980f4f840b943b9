package simulation_test

import (
	"slices"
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

// The leader inherits a delayed will, which falls due at various moments of its own leave.
func TestWillFallsDueDuringALeave(t *testing.T) {
	t.Parallel()
	for delay := 10 * time.Millisecond; delay < 50*time.Millisecond; delay += 3 * time.Millisecond {
		bubble(t, simulation.Options{Nodes: 2, Settings: allowAllInNetsplit(), LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
			slices.Reverse(c.Nodes)
			s := newWillScene(c, 1)
			c.Net.SetDelay(4 * delay)
			if err := s.node.Leave(s.node.FullName()); err != nil {
				c.T.Fatal(err)
			}
			s.expectWills(10*time.Second, 1)
		})
	}
}
