package simulation_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestRetainedEverywhere: a retained message that is acknowledged on one node is found by the next
// SUBSCRIBE on any node, with its QoS; a deleted one is deleted on all.
func TestRetainedEverywhere(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 31, Nodes: 3}, func(c *simulation.Cluster) {
		var pubs, subs []*simulation.Client
		for i, n := range c.Nodes {
			pubs = append(pubs, connect(c, fmt.Sprint("pub", i), 5, false, n))
			subs = append(subs, connect(c, fmt.Sprint("sub", i), 5, false, n))
		}
		for i := range 60 {
			topic := fmt.Sprint("r/", i)
			from, to := i%3, (i+1+i/3%2)%3
			publish(c, pubs[from], topic, topic, byte(1+i%2), true)
			subscribe(c, subs[to], topic, 2)
			awaitPayload(c, subs[to], topic)
			got := subs[to].Got()
			if last := got[len(got)-1]; last.Payload != topic || last.QoS != byte(1+i%2) || !last.Retain {
				c.T.Fatalf("%s came as %+v", topic, last)
			}
		}
		for i := range 60 {
			publish(c, pubs[i%3], fmt.Sprint("r/", i), "", 1, true)
		}
		late := connect(c, "late", 5, false, c.Nodes[2])
		subscribe(c, late, "r/#", 1)
		time.Sleep(time.Second)
		if n := len(late.Got()); n != 0 {
			c.T.Errorf("%d deleted messages are still there", n)
		}
		for _, n := range c.Nodes {
			left := 0
			n.Parts().Meta.View().AllRetained(func(m *message.Packed) bool {
				if m.Mountpoint() == "" && m.Topic()[0] == 'r' {
					left++
				}
				return true
			})
			if left != 0 {
				c.T.Errorf("%s has %d of them", n.Name, left)
			}
		}
	})
}

func awaitPayload(c *simulation.Cluster, sub *simulation.Client, payload string) {
	c.T.Helper()
	c.Await(payload+" comes to "+sub.ID, func() error {
		if !slices.Contains(payloads(sub), payload) {
			return errors.New("it has not")
		}
		return nil
	})
}

// TestSubscribeWhileRetaining: a retained message that is published while its
// topic is subscribed on another node comes, live or as the retained one, at
// QoS 0 too.
func TestSubscribeWhileRetaining(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 32, Nodes: 3}, func(c *simulation.Cluster) {
		pub := connect(c, "pub", 5, false, c.Nodes[0])
		var subs []*simulation.Client
		for i := range 3 {
			subs = append(subs, connect(c, fmt.Sprint("sub", i), 5, i == 1, c.Nodes[i]))
		}
		for i := range 300 {
			topic := fmt.Sprint("r/", i)
			sub := subs[i%3]
			var wg sync.WaitGroup
			wg.Go(func() {
				time.Sleep(time.Duration(i/3%20) * 100 * time.Microsecond)
				publish(c, pub, topic, topic, byte(i%2), true)
			})
			subscribe(c, sub, topic, 1)
			wg.Wait()
			awaitPayload(c, sub, topic)
		}
	})
}
