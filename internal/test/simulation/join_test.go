package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestServedDuringAJoin: the clients of a node that joins a cluster are served all the time: their
// subscriptions are granted, and messages that are published there reach its own durable
// subscribers, whose sessions the cluster does not know at first.
func TestServedDuringAJoin(t *testing.T) {
	for _, allow := range []string{"off", "on"} {
		o := simulation.Options{Seed: 8, Nodes: 2, Apart: true, Settings: map[string]string{"allow_publish_during_netsplit": allow}}
		bubble(t, o, func(c *simulation.Cluster) {
			n := c.Nodes[1]
			for i := range 50 { // to be merged as well
				subscribe(c, connect(c, fmt.Sprint("other", i), 5, true, n), fmt.Sprint("other/", i), 1)
			}
			sub, pub := connect(c, "sub", 5, true, n), connect(c, "pub", 5, true, n)
			subscribe(c, sub, "t", 1)
			joined := make(chan error, 1)
			go func() { joined <- n.Join(c.Nodes[0]) }()
			var sent []*simulation.Sending
			for i, over := 0, false; !over || i%50 > 0; i++ {
				select {
				case err := <-joined:
					if over = true; err != nil {
						c.T.Fatal(err)
					}
				default:
				}
				sent = append(sent, pub.Publish("t", fmt.Sprint(i), 1, false))
				if i%20 == 0 {
					subscribe(c, sub, fmt.Sprint("more/", i), 1)
				}
				time.Sleep(time.Millisecond)
			}
			time.Sleep(5 * time.Second)
			synctest.Wait()
			got := payloads(sub)
			for _, s := range sent {
				if s.Kept && !slices.Contains(got, s.Payload) {
					c.T.Errorf("allow %s: %s of %d was taken and never came", allow, s.Payload, len(sent))
				}
			}
		})
	}
}

// TestJoinReportsNoLostLink: a node reconnects its links while it joins. That is not an outage, but a later one is reported.
func TestJoinReportsNoLostLink(t *testing.T) {
	for _, uptime := range []time.Duration{0, time.Minute} {
		bubble(t, simulation.Options{Seed: 8, Nodes: 3}, func(c *simulation.Cluster) {
			const warning = "WARN: link is down"
			time.Sleep(uptime)
			if log := c.History.About(10, warning); strings.Contains(log, warning) {
				c.T.Errorf("the joins were reported as outages:\n%s", log)
			}
			c.Nodes[2].Kill()
			time.Sleep(5 * time.Second)
			if log := c.History.About(10, warning); strings.Count(log, "node=n3") != 2 {
				c.T.Errorf("after %v, both other nodes should report the killed one:\n%s", uptime, log)
			}
		})
	}
}
