package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// manyQueued is a queue that moves in two parts.
const manyQueued = 2600

// TestMoveInParts disturbs the move of a long queue when some of it has been fetched: its node
// crashes, or the client goes on to a third node. Afterwards there is one connection and one queue,
// with each message.
func TestMoveInParts(t *testing.T) {
	t.Parallel()
	long := map[string]string{"max_offline_messages": "-1", "max_online_messages": "-1"}
	for name, disturb := range map[string]func(c *simulation.Cluster, sub *simulation.Client, from, third *simulation.Node){
		"the source is killed":       func(_ *simulation.Cluster, _ *simulation.Client, from, _ *simulation.Node) { from.Kill() },
		"the source loses its power": func(_ *simulation.Cluster, _ *simulation.Client, from, _ *simulation.Node) { from.PowerOff() },
		"a third node takes over": func(c *simulation.Cluster, sub *simulation.Client, _, third *simulation.Node) {
			if present, err := sub.TakeOver(third); err != nil || !present {
				c.T.Fatalf("present %v, %v", present, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 17, Nodes: 3, Settings: long}, func(c *simulation.Cluster) {
				from := c.Nodes[0]
				if from == c.Leader() {
					from = c.Nodes[1]
				}
				rest := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == from })
				moveInParts(c, from, rest[0], rest[1], disturb)
			})
		})
	}
}

func moveInParts(
	c *simulation.Cluster, from, to, third *simulation.Node,
	disturb func(c *simulation.Cluster, sub *simulation.Client, from, third *simulation.Node),
) {
	sub := connect(c, "sub", 5, true, from)
	subscribe(c, sub, "work", 2)
	sub.Disconnect()
	pub := connect(c, "pub", 5, true, third)
	want := append(work(c, pub, "m", manyQueued/2, 1), work(c, pub, "m", manyQueued/2, 2)...)
	c.Net.SetDelay(20 * time.Millisecond)
	began := time.Now()
	answered := make(chan time.Duration, 1)
	go func() {
		_, _ = sub.Connect(to) // may be taken over before it is answered
		answered <- time.Since(began)
	}()
	n := 0
	for ; n == 0 && time.Since(began) < 10*time.Second; time.Sleep(time.Millisecond) {
		_, n = stored(to)
	}
	if n == 0 || n == len(want) {
		c.T.Fatalf("%d messages have come at once", n)
	}
	disturb(c, sub, from, third)
	if took := <-answered; took > 6*time.Second { // remote_enqueue_timeout is 5 s
		c.T.Errorf("CONNECT was answered after %v", took)
	}
	c.Net.SetDelay(time.Millisecond)
	if !from.Running() {
		time.Sleep(5 * time.Second)
		if err := from.Start(); err != nil {
			c.T.Fatal(err)
		}
	}
	expectKept(c, sub, want)
	c.Await("one queue is left", func() error {
		queues := 0
		for _, n := range c.Nodes {
			n.Parts().Queues.Each(func(q queue.Info) bool {
				if q.Durable && q.ID.ClientID == "sub" {
					queues++
				}
				return true
			})
		}
		if n := online(c, "sub"); n != 1 || queues != 1 {
			return fmt.Errorf("%d connections, %d queues", n, queues)
		}
		return nil
	})
}
