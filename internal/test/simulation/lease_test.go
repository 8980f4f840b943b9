package simulation_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestSubscribedWhileCutOff: a message that is published on a node that has missed a subscription
// reaches the subscriber, or is refused: it waits until the node has caught up. The node that is
// cut off may have been the leader.
func TestSubscribedWhileCutOff(t *testing.T) {
	t.Parallel()
	for _, lasts := range []time.Duration{2500 * time.Millisecond, 6 * time.Second} {
		for _, leads := range []bool{false, true} {
			bubble(t, simulation.Options{Seed: 6, Nodes: 3}, func(c *simulation.Cluster) {
				away, rest := c.Nodes[2], c.Nodes[:2]
				if (c.Leader() == away) != leads {
					away, rest = c.Nodes[0], c.Nodes[1:]
				}
				if (c.Leader() == away) != leads {
					away, rest = c.Nodes[1], []*simulation.Node{c.Nodes[0], c.Nodes[2]}
				}
				pub := connect(c, "pub", 5, true, away)
				sub := connect(c, "sub", 5, false, rest[0])
				began := time.Now()
				c.Split([]*simulation.Node{away}, rest)
				subscribe(c, sub, "t", 1)
				asked := time.Since(began)
				var kept []string
				for _, p := range numbered("m", 60) {
					if time.Since(began) > lasts {
						c.Heal()
					}
					s := pub.Publish("t", p, 1, false)
					select {
					case <-s.Done():
					case <-time.After(lasts):
						c.Heal()
						c.Await(p+" is answered", func() error {
							select {
							case <-s.Done():
								return nil
							default:
							}
							if pub.Connected() == nil { // the node was taken for dead
								_, _ = pub.Connect(away)
							}
							return errors.New("it waits")
						})
					}
					if s.Kept {
						kept = append(kept, p)
					}
					time.Sleep(100 * time.Millisecond)
				}
				if len(kept) < 20 {
					c.T.Errorf("away for %v, leader %v: only %d messages were taken", lasts, leads, len(kept))
				}
				c.AwaitSettled()
				time.Sleep(time.Second)
				got := payloads(sub)
				for _, p := range kept {
					if !slices.Contains(got, p) {
						c.T.Fatalf("away for %v, leader %v, SUBACK after %v: %s was taken and never came\n%s",
							lasts, leads, asked, p, c.History.Around(60, p, "WARN", "INFO", "heal", "PUB"))
					}
				}
			})
		}
	}
}

// TestLeaderGone: messages between the others do not wait for the next leader.
func TestLeaderGone(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 6, Nodes: 3}, func(c *simulation.Cluster) {
		lead := c.Leader()
		var rest []*simulation.Node
		for _, n := range c.Nodes {
			if n != lead {
				rest = append(rest, n)
			}
		}
		sub, pub := connect(c, "sub", 5, false, rest[0]), connect(c, "pub", 5, false, rest[1])
		subscribe(c, sub, "t", 1)
		time.Sleep(2 * time.Second) // the links are made anew when a node has joined
		lead.Kill()
		for _, p := range numbered("m", 40) {
			began := time.Now()
			s := pub.Publish("t", p, 1, false)
			<-s.Done()
			if took := time.Since(began); !s.Kept || took > 500*time.Millisecond { // a lost segment takes 200
				c.T.Errorf("%s: kept %v after %v", p, s.Kept, took)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// The publisher's node still reaches a majority, but the leader answers a SUBSCRIBE without it.
func TestSubscribedWhileCutOffFromTheLeaderOnly(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 6, Nodes: 3}, func(c *simulation.Cluster) {
		leader := c.Leader()
		rest := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == leader })
		pub, sub := connect(c, "pub", 5, true, rest[0]), connect(c, "sub", 5, true, rest[1])
		time.Sleep(2 * time.Second)
		c.Split(rest[:1], []*simulation.Node{leader})
		subscribe(c, sub, "t", 2)
		pub.Publish("t", "after SUBACK", 2, false)
		time.Sleep(500 * time.Millisecond)
		c.Heal()
		expect(c, sub, "after SUBACK")
	})
}
