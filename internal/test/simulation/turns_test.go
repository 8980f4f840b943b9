package simulation_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// This file has the rule that changes of the membership at the same time are as safe as in turn.

// leaveQueues gives some nodes durable sessions without a connection, each with the same messages.
func leaveQueues(c *simulation.Cluster, nodes ...*simulation.Node) (readers []*simulation.Client, payloads []string) {
	for _, n := range nodes {
		for i := range 10 {
			r := connect(c, fmt.Sprint(n.Name, "-", i), 5, true, n)
			subscribe(c, r, "orders", 2)
			r.Disconnect()
			readers = append(readers, r)
		}
	}
	payloads = numbered("order", 20)
	shop := connect(c, "shop", 5, false, c.Nodes[0])
	for _, payload := range payloads {
		publish(c, shop, "orders", payload, 2, false)
	}
	return readers, payloads
}

// runTogether starts the second command a while after the first, and requires that both succeed.
func runTogether(c *simulation.Cluster, delay time.Duration, first, second func() error) {
	var commands sync.WaitGroup
	for i, command := range []func() error{first, second} {
		commands.Go(func() {
			time.Sleep(time.Duration(i) * delay)
			if err := command(); err != nil {
				c.T.Errorf("command %d: %v\n%s", i+1, err, c.History.About(40))
			}
		})
	}
	commands.Wait()
}

func TestTwoLeavesAtOnceLoseNoQueue(t *testing.T) {
	t.Parallel()
	for seed, delay := range []time.Duration{0, 5 * time.Millisecond, 30 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: uint64(seed), Nodes: 3, LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
				a, b, stays := c.Nodes[0], c.Nodes[1], c.Nodes[2]
				readers, want := leaveQueues(c, a, b)
				runTogether(c, delay, func() error { return a.Leave(a.FullName()) }, func() error { return b.Leave(b.FullName()) })
				reconnectAll(c, stays, readers...)
				for _, r := range readers {
					expect(c, r, want...)
				}
			})
		})
	}
}

// The node that has the second turn is the only member by then, so it stops and keeps its data.
func TestBothNodesOfAPairLeaveAtOnce(t *testing.T) {
	t.Parallel()
	o := pairWith()
	o.LeaveTimeout = time.Minute
	bubble(t, o, func(c *simulation.Cluster) {
		a, b := c.Nodes[0], c.Nodes[1]
		readers, want := leaveQueues(c, a, b)
		runTogether(c, 0, func() error { return a.Leave(a.FullName()) }, func() error { return b.Leave(b.FullName()) })
		time.Sleep(time.Minute)
		startNode(c, a)
		startNode(c, b)
		last := a
		if _, ok := a.Parts().Meta.Session(message.SessionID{ClientID: readers[0].ID}); !ok {
			last = b
		}
		reconnectAll(c, last, readers...)
		for _, r := range readers {
			expect(c, r, want...)
		}
	})
}
