package simulation_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// startApart starts nodes, each after a delay of its own, and waits until all serve.
func startApart(c *simulation.Cluster, delays ...time.Duration) {
	c.T.Helper()
	errs := make([]error, len(delays))
	var wg sync.WaitGroup
	for i, d := range delays {
		wg.Go(func() {
			time.Sleep(d)
			errs[i] = c.Nodes[i].Start()
		})
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			c.T.Fatalf("starting %s: %v\n%s", c.Nodes[i].Name, err, c.History.About(100))
		}
	}
}

// oneCluster fails unless exactly these nodes are members of the same cluster.
func oneCluster(c *simulation.Cluster) {
	c.T.Helper()
	c.AwaitSettled()
	clusters := map[message.ClusterID]bool{}
	for _, n := range c.Nodes {
		m := n.Parts().Meta
		clusters[m.Cluster()] = true
		if got := len(m.Members()); got != len(c.Nodes) {
			c.T.Errorf("%s knows %d members of %d", n.Name, got, len(c.Nodes))
		}
	}
	if len(clusters) != 1 {
		c.T.Errorf("%d clusters:\n%s", len(clusters), c.History.About(200))
	}
}

// Nodes with seeds are one cluster without a join, whether they start at once or one after the other.
func TestSeedsStartAtOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: seed, Nodes: 3, Seeds: true}, func(c *simulation.Cluster) {
				rng := rand.New(rand.NewPCG(seed, 3))
				delays := make([]time.Duration, 3)
				if seed%4 > 0 { // else all at the same moment
					for i := range delays {
						delays[i] = time.Duration(rng.Int64N(int64(time.Second) << (seed % 5)))
					}
				}
				startApart(c, delays...)
				oneCluster(c)
			})
		})
	}
}

// A node that comes back without its disk takes its place again, also the one that began the
// cluster; it begins no other one while it cannot reach those that are left.
func TestSeedComesBackEmpty(t *testing.T) {
	t.Parallel()
	for i := range 3 {
		bubble(t, simulation.Options{Seed: uint64(i), Nodes: 3, Seeds: true}, func(c *simulation.Cluster) {
			startApart(c, 0, 0, 0)
			oneCluster(c)
			lost, others := c.Nodes[i], []*simulation.Node{c.Nodes[(i+1)%3], c.Nodes[(i+2)%3]}
			sub := connect(c, "durable", 5, true, others[0])
			subscribe(c, sub, "t", 1)
			lost.Kill()
			lost.Wipe()
			c.Split([]*simulation.Node{lost}, others)
			started := make(chan error, 1)
			go func() { started <- lost.Start() }()
			select {
			case err := <-started:
				c.T.Fatalf("it serves without its cluster: %v", err)
			case <-time.After(time.Minute):
			}
			c.Heal()
			if err := <-started; err != nil {
				c.T.Fatalf("%v\n%s", err, c.History.About(100))
			}
			oneCluster(c)
			publish(c, connect(c, "pub", 5, false, lost), "t", "m", 1, false)
			c.Await("the message is there", func() error {
				if got := payloads(sub); len(got) != 1 {
					return fmt.Errorf("%d messages", len(got))
				}
				return nil
			})
		})
	}
}

// The handshake and the question to a seed take several round trips, and a witness can be almost a second away.
func TestDistantNodeFindsItsCluster(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Seeds: true}, func(c *simulation.Cluster) {
		startApart(c, 0, 0, 0)
		oneCluster(c)
		distant := c.Nodes[2]
		distant.Kill()
		time.Sleep(10 * time.Second)
		if err := c.Nodes[0].Remove(distant.FullName()); err != nil {
			c.T.Fatal(err)
		}
		distant.Wipe()
		c.Net.MoveAway(distant.Name, 950*time.Millisecond)
		if err := distant.Start(); err != nil {
			c.T.Fatalf("%v\n%s", err, c.History.About(20))
		}
		oneCluster(c)
	})
}
