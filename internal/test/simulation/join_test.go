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
	t.Parallel()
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

// TestJoinLogsNoWarning: a joining node is refused at first, reconnects its links, and lacks the Raft log. None of that is
// a fault, but a later outage is reported with its cause.
func TestJoinLogsNoWarning(t *testing.T) {
	t.Parallel()
	for _, uptime := range []time.Duration{0, time.Minute} {
		bubble(t, simulation.Options{Seed: 8, Nodes: 3}, func(c *simulation.Cluster) {
			time.Sleep(uptime)
			for line := range strings.Lines(c.History.About(100, "WARN", "ERROR")) {
				if !strings.Contains(line, "distributed_cookie is short") { // a simulated cluster has no cookie
					c.T.Errorf("a join was reported as a fault: %s", line)
				}
			}
			c.Nodes[2].Kill()
			time.Sleep(10 * time.Second)
			if log := c.History.About(10, "WARN: link is down"); strings.Count(log, "node=n3") != 2 {
				c.T.Errorf("after %v, both other nodes should report the killed one:\n%s", uptime, log)
			}
			if log := c.History.About(10, "WARN: the link to a node is down"); !strings.Contains(log, "connection refused") {
				c.T.Errorf("after %v, the log lacks the cause of the outage:\n%s", uptime, log)
			}
		})
	}
}
