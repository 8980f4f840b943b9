package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestNothingLostWithAnOwner takes the node of a durable session away while
// messages for it are on their way, lets the client come back elsewhere at
// different moments, and expects every message that was acknowledged.
func TestNothingLostWithAnOwner(t *testing.T) {
	t.Parallel()
	how := map[string]func(n *simulation.Node){
		"kill": (*simulation.Node).Kill, "power": (*simulation.Node).PowerOff, "stop": (*simulation.Node).Stop,
	}
	for name, end := range how {
		for _, when := range []string{"while it is down", "when it is back", "when all is settled"} {
			for _, filter := range []string{"t", "$share/g/t"} {
				t.Run(fmt.Sprint(name, "/", when, "/", filter), func(t *testing.T) {
					bubble(t, simulation.Options{Seed: 3, Nodes: 3}, func(c *simulation.Cluster) {
						ownerGone(c, end, when, filter)
					})
				})
			}
		}
	}
}

// expectKept waits until a client has all payloads; those of QoS 1, which an
// acknowledgement that came too late repeats, at least once.
func expectKept(c *simulation.Cluster, cl *simulation.Client, want []string) {
	c.T.Helper()
	c.Await(cl.ID+" gets its messages", func() error {
		n := map[string]int{}
		for _, r := range cl.Got() {
			if n[r.Payload]++; n[r.Payload] > 1 && r.QoS == 2 {
				c.T.Errorf("%s came twice", r.Payload)
			}
		}
		for _, w := range want {
			if n[w] == 0 {
				return fmt.Errorf("%s is missing", w)
			}
		}
		return nil
	})
}

func ownerGone(c *simulation.Cluster, end func(*simulation.Node), when, filter string) {
	sub := connect(c, "sub", 5, true, c.Nodes[0])
	subscribe(c, sub, filter, 2)
	pub := connect(c, "pub", 5, true, c.Nodes[1])
	var want, refused []string
	send := func(n int, what string) {
		for i := range n {
			payload := fmt.Sprintf("%s %d", what, i)
			s := pub.Publish("t", payload, byte(1+i%2), false)
			<-s.Done()
			switch {
			case s.Kept:
				want = append(want, payload)
			default:
				refused = append(refused, fmt.Sprintf("%s with 0x%02X", payload, byte(s.Refused)))
			}
		}
	}
	send(3, "online")
	sub.Drop()
	send(3, "offline")
	end(c.Nodes[0])
	send(3, "owner down") // not detected yet
	time.Sleep(2 * time.Second)
	send(3, "owner known to be down")
	back := func() {
		c.Await("the subscriber comes back", func() error {
			present, err := sub.Connect(c.Nodes[2])
			if err == nil && !present {
				c.T.Errorf("the session is gone")
			}
			return err
		})
	}
	if when == "while it is down" {
		back()
		send(3, "moved")
	}
	if err := c.Nodes[0].Start(); err != nil {
		c.T.Fatal(err)
	}
	if when == "when it is back" {
		back()
	}
	send(3, "owner back")
	c.AwaitSettled()
	if when == "when all is settled" {
		back()
	}
	send(3, "settled")
	expectKept(c, sub, want)
	// Where the network loses a packet, two candidates may both lose the election. Then there is no leader
	// for longer than the nodes wait for one.
	if len(refused) > 0 && !strings.Contains(c.History.About(1, "Election timeout reached"), "Election timeout reached") {
		c.T.Errorf("refused, though no election has failed: %q", refused)
	}
}

// TestSentAgainElsewhere: a message that a client had in flight to a node that is dead, and sends
// again to another one, is counted, and waits for an operator. If that node can be reached it arrives
// at once.
func TestSentAgainElsewhere(t *testing.T) {
	t.Parallel()
	for _, dead := range []bool{false, true} {
		bubble(t, simulation.Options{Seed: 4, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
			sub, pub := connect(c, "sub", 5, true, c.Nodes[2]), connect(c, "pub", 4, true, c.Nodes[0])
			subscribe(c, sub, "t", 2)
			s := pub.Publish("t", "m", 2, false)
			if dead {
				c.Nodes[0].Kill()
			}
			if _, err := pub.Connect(c.Nodes[1]); err != nil {
				c.T.Fatal(err)
			}
			if <-s.Done(); dead {
				time.Sleep(time.Minute)
				expectOnly(c, sub)
				releaseHeld(c, c.Nodes[1])
			}
			expect(c, sub, "m")
			if n := metric(c, "mqtt_publish_unasked"); (n == 1) != dead || n > 1 {
				c.T.Errorf("dead %v: counted %d", dead, n)
			}
		})
	}
}

// TestIdentifiersOfLostOwner: a client has not released the messages that its session's former
// owner had in flight when it died. New messages have identifiers that the client does not confuse
// with those.
func TestIdentifiersOfLostOwner(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 9, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		pub, sub := connect(c, "pub", 5, true, c.Nodes[2]), c.Client("sub", 5, true)
		sub.AckOnly = -1
		var want []string
		for i, n := range c.Nodes[:2] {
			if present, err := sub.Connect(n); err != nil || present != (i > 0) {
				c.T.Fatalf("present %v, %v", present, err)
			}
			if i == 0 {
				subscribe(c, sub, "t", 2)
			}
			for _, p := range numbered(n.Name, 3) {
				publish(c, pub, "t", p, 2, false)
				want = append(want, p)
			}
			time.Sleep(time.Second)
			if i == 0 {
				n.Kill()
				c.AwaitSettled()
			}
		}
		expect(c, sub, want...)
	})
}

// TestIdentifiersOfLostOwners: a client has not released the messages that its session's former
// owners had in flight when they died, one after the other, and both halves of the identifiers are
// in use. It has to forget them. Its subscription stays, and the messages of both owners arrive
// again as new ones when they are back, wherever the client is then.
func TestIdentifiersOfLostOwners(t *testing.T) {
	t.Parallel()
	for _, moves := range []bool{false, true} {
		bubble(t, simulation.Options{Seed: 9, Nodes: 5, Settings: oneCopy}, func(c *simulation.Cluster) {
			pub, sub := connect(c, "pub", 5, true, c.Nodes[4]), c.Client("sub", 5, true)
			sub.AckOnly = -1
			var want []string
			send := func(from string) {
				for _, p := range numbered(from, 3) {
					publish(c, pub, "t", p, 2, false)
					want = append(want, p)
				}
			}
			for i, n := range c.Nodes[:3] {
				if present, err := sub.Connect(n); err != nil || present != (i == 1) {
					c.T.Fatalf("%s: present %v, %v", n.Name, present, err)
				}
				if i == 0 {
					subscribe(c, sub, "t", 2)
				}
				send(n.Name)
				time.Sleep(time.Second)
				if i < 2 {
					n.Kill()
					c.AwaitSettled()
				}
			}
			expect(c, sub, slices.Clone(want)...)
			if n := metric(c, "cluster_sessions_forgotten"); n != 1 {
				c.T.Errorf("counted %d", n)
			}
			subscribe(c, sub, "other", 0) // shows that the client has received its CONNACK
			sub.AckOnly = 0
			n := c.Nodes[2]
			if moves {
				n = c.Nodes[3]
			}
			if present, err := sub.Connect(n); err != nil || !present {
				c.T.Fatalf("once more: present %v, %v", present, err)
			}
			before := len(sub.Got())
			for _, n := range c.Nodes[:2] {
				if err := n.Start(); err != nil {
					c.T.Fatal(err)
				}
			}
			c.AwaitSettled()
			send("back")
			c.Await("what was in flight comes again", func() error {
				again := payloads(sub)[:0]
				for _, r := range sub.Got()[before:] {
					if r.Dup {
						c.T.Errorf("%s came as a repetition", r.Payload)
					}
					again = append(again, r.Payload)
				}
				for _, p := range slices.Concat(want[:6], want[9:]) {
					if !slices.Contains(again, p) {
						return fmt.Errorf("%s is missing among %v", p, again)
					}
				}
				return nil
			})
			c.Await("everything is released", func() error {
				if n := sub.Open(); n > 0 {
					return fmt.Errorf("%d exchanges are open", n)
				}
				return nil
			})
		})
	}
}

// TestSlowFormerOwner: a client is back on a node that had its session before, and the
// queue takes too long to come from the other one. When it connects once more it forgets
// nothing: its own node needs no asking.
func TestSlowFormerOwner(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 9, Nodes: 3}, func(c *simulation.Cluster) {
		sub := connect(c, "sub", 5, true, c.Nodes[0])
		subscribe(c, sub, "t", 2)
		c.Nodes[2].Kill() // something may come from there, so both nodes remain sources
		c.AwaitSettled()
		if _, _, err := c.Nodes[0].Parts().Settings.Set([]config.Override{{Key: "remote_enqueue_timeout", Value: "0"}}, false); err != nil {
			t.Fatal(err)
		}
		for _, n := range []*simulation.Node{c.Nodes[1], c.Nodes[0], c.Nodes[0]} {
			if present, err := sub.Connect(n); err != nil || !present {
				c.T.Errorf("%s: present %v, %v", n.Name, present, err)
			}
			time.Sleep(time.Second)
		}
		if n := metric(c, "cluster_sessions_forgotten"); n != 0 {
			c.T.Errorf("%d clients were told to forget", n)
		}
	})
}
