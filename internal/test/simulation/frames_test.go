package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// These tests have a sender and a receiver of frames whose metadata differ.

// splitRoles returns the leader and the other nodes.
func splitRoles(c *simulation.Cluster) (leader *simulation.Node, followers []*simulation.Node) {
	leader = c.Leader()
	return leader, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == leader })
}

// leaveSession leaves a durable session on a node, subscribed to "t".
func leaveSession(c *simulation.Cluster, id string, n *simulation.Node) *simulation.Client {
	cl := connect(c, id, 5, true, n)
	subscribe(c, cl, "t", 2)
	cl.Disconnect()
	return cl
}

// publishSeries publishes n messages of QoS 2 to "t", with a pause after each, and returns their payloads.
func publishSeries(c *simulation.Cluster, on *simulation.Node, n int, pause time.Duration) (sent []string) {
	pub := connect(c, "publisher", 5, false, on)
	for i := range n {
		sent = append(sent, fmt.Sprint(i))
		publish(c, pub, "t", sent[i], 2, false)
		time.Sleep(pause)
	}
	return sent
}

// expectOnly is expect for a client that must get nothing more within a minute.
func expectOnly(c *simulation.Cluster, cl *simulation.Client, want ...string) {
	c.T.Helper()
	expect(c, cl, want...)
	time.Sleep(time.Minute)
	expect(c, cl, want...)
}

func mustResume(c *simulation.Cluster, cl *simulation.Client, n *simulation.Node) {
	c.T.Helper()
	if present, err := cl.Connect(n); err != nil || !present {
		c.T.Fatalf("%s resuming on %s: present %v, %v\n%s", cl.ID, n.Name, present, err, c.History.About(100))
	}
}

func mustStart(c *simulation.Cluster, n *simulation.Node) {
	c.T.Helper()
	if err := n.Start(); err != nil {
		c.T.Fatal(err)
	}
}

func allowAllInNetsplit() map[string]string {
	return map[string]string{
		"allow_register_during_netsplit": "on", "allow_publish_during_netsplit": "on",
		"allow_subscribe_during_netsplit": "on", "allow_unsubscribe_during_netsplit": "on",
	}
}

// remote_enqueue_timeout is how long a client waits for its former node. It has no effect on messages.
func TestMovesWithoutWaitingLoseNothing(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 2, Nodes: 3, Settings: map[string]string{"remote_enqueue_timeout": "0"}}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		sub := connect(c, "sub", 5, true, followers[0])
		subscribe(c, sub, "t", 1)
		pub := connect(c, "pub", 5, true, leader)
		c.Net.SetDelay(5 * time.Millisecond)
		const moves, perMove = 8, 60
		go func() {
			for i := range moves * perMove {
				pub.Publish("t", fmt.Sprint(i), 1, false)
				time.Sleep(5 * time.Millisecond)
			}
		}()
		for i := range moves {
			time.Sleep(perMove * 4 * time.Millisecond)
			sub.Disconnect()
			mustResume(c, sub, followers[(i+1)%2])
		}
		c.Await("all messages arrive", func() error {
			if n := len(slices.Compact(payloads(sub))); n != moves*perMove {
				return fmt.Errorf("%d of %d", n, moves*perMove)
			}
			return nil
		})
	})
}

// The members commit the move of a session to a node that does not learn of it.
func TestOwnerIsCutOffFromTheLeader(t *testing.T) {
	t.Parallel()
	for _, leaderDies := range []bool{false, true} {
		bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
			leader, followers := splitRoles(c)
			behind, healthy := followers[0], followers[1]
			sub := leaveSession(c, "sub", healthy)
			time.Sleep(time.Second)
			c.Net.Partition(leader.Name, behind.Name)
			if _, err := sub.Connect(behind); err == nil {
				c.T.Fatal("a node without a leader accepted a client")
			}
			sent := publishSeries(c, healthy, 20, 5*time.Second)
			if leaderDies { // the stalled link between the two others must not prevent their election
				leader.Kill()
				time.Sleep(3 * time.Second)
				connect(c, "probe", 5, false, healthy)
				mustStart(c, leader)
			}
			c.Heal()
			c.AwaitSettled()
			mustResume(c, sub, healthy)
			expectOnly(c, sub, sent...)
		})
	}
}

// A session moves while its node is down. Messages are spooled for another session with the same filter.
func TestSpooledFramesSkipSessionsThatHadMoved(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		o   simulation.Options
		end func(c *simulation.Cluster, down *simulation.Node)
	}{
		"one of two returns": {simulation.Options{Nodes: 2, Settings: allowAllInNetsplit()}, mustStart},
		"one of three is removed": {simulation.Options{Nodes: 3}, func(c *simulation.Cluster, down *simulation.Node) {
			if err := c.Nodes[0].Leave(down.FullName()); err != nil {
				c.T.Fatal(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, tc.o, func(c *simulation.Cluster) {
				down := c.Nodes[1]
				stays, moves := leaveSession(c, "stays", down), leaveSession(c, "moves", down)
				down.Kill()
				time.Sleep(5 * time.Second)
				mustResume(c, moves, c.Nodes[0])
				sent := publishSeries(c, c.Nodes[0], 300, 150*time.Millisecond) // more, and for longer, than a session remembers
				tc.end(c, down)
				time.Sleep(5 * time.Second)
				mustResume(c, stays, c.Nodes[0])
				expect(c, stays, sent...)
				expectOnly(c, moves, sent...)
			})
		})
	}
}

// A node returns after the expiry interval of a session whose client has resumed it elsewhere.
func TestReturningNodeKeepsTheQueueOfAResumedSession(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 3}, func(c *simulation.Cluster) {
		down, sub := c.Nodes[2], c.Client("sub", 5, true)
		sub.Expiry = 60
		if _, err := sub.Connect(down); err != nil {
			c.T.Fatal(err)
		}
		subscribe(c, sub, "t", 2)
		sub.Disconnect()
		sent := publishSeries(c, c.Nodes[0], 3, time.Second)
		down.Kill()
		time.Sleep(10 * time.Second)
		mustResume(c, sub, c.Nodes[0])
		time.Sleep(2 * time.Minute)
		mustStart(c, down)
		expect(c, sub, sent...)
	})
}

// Messages that are spooled for a node arrive although every node gets another id.
func TestWipeKeepsSpooledMessages(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 2, Settings: allowAllInNetsplit()}, func(c *simulation.Cluster) {
		first, second := c.Nodes[0], c.Nodes[1]
		here, there := leaveSession(c, "here", first), leaveSession(c, "there", second)
		second.Stop()
		sent := publishSeries(c, first, 10, time.Second)
		first.Stop()
		for _, n := range c.Nodes {
			if err := n.WipeMetadata(); err != nil {
				c.T.Fatal(err)
			}
			mustStart(c, n)
		}
		time.Sleep(time.Minute)
		if err := second.Join(first); err != nil {
			c.T.Fatal(err)
		}
		for _, cl := range []*simulation.Client{here, there} {
			mustResume(c, cl, second)
			expectOnly(c, cl, sent...)
		}
	})
}

// A session moves to a node that cannot store its queue. Messages wait until the store works again.
func TestQueueIsOpenedWhenTheStoreRecovers(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 3}, func(c *simulation.Cluster) {
		broken := c.Nodes[2]
		sub := leaveSession(c, "sub", c.Nodes[1])
		broken.FailStore(0, 100)
		if _, err := sub.Connect(broken); err == nil {
			c.T.Fatal("a node that cannot store the session accepted its client")
		}
		sent := publishSeries(c, c.Nodes[0], 3, time.Second)
		broken.FailStore(0, 0)
		c.Await("the queue is open and has the messages", func() error {
			if info, _ := broken.Parts().Queues.Info(message.SessionID{ClientID: sub.ID}); info.Pending != len(sent) {
				return fmt.Errorf("%d of %d", info.Pending, len(sent))
			}
			return nil
		})
	})
}

// Each node finds a durable session through its subscription. A route to the session's node would be a second entry.
func TestDurableSubscriptionIsIndexedOnce(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		leaveSession(c, "sub", c.Nodes[0])
		c.AwaitSettled()
		if n := metric(c, "router_subscriptions"); n != 3 {
			t.Errorf("three nodes have %d entries", n)
		}
	})
}
