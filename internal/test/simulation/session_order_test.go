package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func expectYields(c *simulation.Cluster, n *simulation.Node, want int64) {
	c.T.Helper()
	var got int64
	for _, s := range n.Parts().Metrics.Samples() {
		if s.Name == "order_yielded" {
			got += s.Value
		}
	}
	if got != want {
		c.T.Errorf("the order has yielded %d times on %s, want %d", got, n.Name, want)
	}
}

// The move takes far longer than the client waits for its CONNACK.
func TestDeepQueueMovesInOrder(t *testing.T) {
	t.Parallel()
	for _, qos := range []byte{1, 2} {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			bubble(t, pairWith("remote_enqueue_timeout", "100"), func(c *simulation.Cluster) {
				source, owner := c.Nodes[0], c.Nodes[1]
				sub, pub := leaveSession(c, "sub", source), connect(c, "pub", 5, false, source)
				want := numbered("m", 400)
				for _, payload := range want {
					pub.Publish("t", payload, qos, false)
					time.Sleep(2 * time.Millisecond)
				}
				time.Sleep(time.Second)
				c.Net.MoveAway(source.Name, 300*time.Millisecond)
				mustResume(c, sub, owner)
				pub.Publish("t", "last", qos, false)
				c.Await("the first page is sent", func() error { return expectCount(min(len(sub.Got()), 1), 1) })
				if !source.Parts().Queues.HasQueue(message.SessionID{ClientID: sub.ID}) {
					c.T.Error("the first page has waited for the end of the move")
				}
				expectSequence(c, sub, append(want, "last")...)
				expectYields(c, owner, 0)
			})
		})
	}
}

// The first value has no answer. It arrives when the cut heals, which is before or after the takeover of its node.
func TestReplacedConnectionDoesNotHaveTheLastWord(t *testing.T) {
	t.Parallel()
	for _, rest := range []time.Duration{0, 10 * time.Second} {
		t.Run(rest.String(), func(t *testing.T) {
			runWitnessedPair(t, nil, func(c witnessedPair) {
				subs := []*simulation.Client{connect(c.Cluster, "durable", 5, true, c.first), connect(c.Cluster, "clean", 5, false, c.first)}
				for _, sub := range subs {
					subscribe(c.Cluster, sub, "t", 1)
				}
				device := connect(c.Cluster, "device", 5, false, c.second)
				time.Sleep(time.Second)
				c.cut(c.second, c.first)
				device.Publish("t", "on", 1, false)
				time.Sleep(time.Second)
				moveUnnoticed(c.Cluster, device, c.first)
				publish(c.Cluster, device, "t", "off", 1, false)
				time.Sleep(rest)
				if rest > 0 {
					expectSequence(c.Cluster, subs[0], "off")
				}
				c.Heal()
				time.Sleep(15 * time.Second)
				for _, sub := range subs {
					if got := listArrivals(sub); len(got) == 0 || got[len(got)-1] != "off" {
						c.T.Errorf("%s got %v\n%s", sub.ID, got, c.History.About(100))
					}
				}
				expectYields(c.Cluster, c.first, 0)
			})
		})
	}
}

// Each value comes from a new clean session on another node, while the subscriber's node is down.
func TestOutboxesOfTwoNodesArriveInOrder(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		awaitCopies(c)
		sub := leaveSession(c, "sub", c.Nodes[2])
		c.Nodes[2].Stop()
		want := numbered("m", 10)
		for i, payload := range want {
			device := connect(c, "device", 5, false, c.Nodes[i%2])
			publish(c, device, "t", payload, 1, false)
			device.Disconnect()
		}
		c.Net.Partition(c.Nodes[1].Name, c.Nodes[2].Name)
		mustStart(c, c.Nodes[2])
		mustResume(c, sub, c.Nodes[2])
		time.Sleep(time.Second)
		c.Heal()
		expectSequence(c, sub, want...)
	})
}

func TestPublisherThatStaysDoesNotWaitForAMissingNode(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: map[string]string{"message_store.copies": "1"}}, func(c *simulation.Cluster) {
		n := c.Nodes[0]
		sub, pub := connect(c, "sub", 5, true, n), connect(c, "pub", 5, false, n)
		subscribe(c, sub, "t", 1)
		time.Sleep(time.Second)
		c.Nodes[2].PowerOff()
		time.Sleep(2500 * time.Millisecond)
		publish(c, pub, "t", "steady", 1, false)
		expectSequence(c, sub, "steady")
		expectYields(c, n, 0)
		publish(c, connect(c, "newcomer", 5, false, n), "t", "new", 1, false)
		expectSequence(c, sub, "steady", "new")
		expectYields(c, n, 1)
	})
}

// The takeover needs several commits, during which the resent PUBLISH waits for its packet identifier.
func TestMoveEndsWithASlowVoter(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, map[string]string{"remote_enqueue_timeout": "0"}, func(c witnessedPair) {
		sub, pub := leaveSession(c.Cluster, "sub", c.second), connect(c.Cluster, "pub", 5, true, c.second)
		sub.Timeout, pub.Timeout = time.Minute, time.Minute
		c.Net.Partition(c.second.Name, "client")
		pub.Publish("t", "old", 2, false)
		time.Sleep(time.Second)
		c.witness.SlowDownMetadata(2 * time.Second)
		c.second.PowerOff()
		time.Sleep(5 * time.Second)
		mustResume(c.Cluster, pub, c.first)
		publish(c.Cluster, pub, "t", "new", 2, false)
		mustResume(c.Cluster, sub, c.first)
		expectSequence(c.Cluster, sub, "old", "new")
		expectYields(c.Cluster, c.first, 0)
	})
}

// The leader declares the source down, but its holder hands the replica over only when the source has withdrawn.
func TestNewMessagesWaitForAHolderThatStillReachesTheSource(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: map[string]string{"netsplit_disconnect_after": "10s"}}, func(c *simulation.Cluster) {
		awaitCopies(c)
		first := c.Leader() // it holds both other replicas, so another node has to lead
		first.Stop()
		time.Sleep(3 * time.Second)
		mustStart(c, first)
		c.AwaitSettled()
		awaitCopies(c)
		owner := c.Leader()
		i := slices.IndexFunc(c.Nodes, func(n *simulation.Node) bool {
			r, _ := owner.Parts().Meta.Replica(n.Parts().Node)
			return n != owner && r.Holder != owner.Parts().Node
		})
		if i < 0 {
			c.T.Fatal("the leader holds the replicas of both other nodes")
		}
		source := c.Nodes[i]
		sub, pub := leaveSession(c, "sub", source), connect(c, "pub", 5, false, owner)
		publish(c, pub, "t", "old", 2, false)
		c.Split([]*simulation.Node{owner}, []*simulation.Node{source})
		time.Sleep(2 * time.Second)
		mustResume(c, sub, owner)
		publish(c, pub, "t", "new", 2, false)
		expectSequence(c, sub, "old", "new")
		expectYields(c, owner, 0)
	})
}

// The subscriber's node keeps its link to the leader. But it gets neither the first value nor the news that the device has moved.
func TestOrderHoldsWhenOnlyTheLinkFromTheLeaderIsCut(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		awaitCopies(c)
		leader := c.Leader()
		holder, owner := holderOf(c, leader)
		sub, device := connect(c, "sub", 5, true, owner), connect(c, "device", 5, false, leader)
		subscribe(c, sub, "t", 1)
		time.Sleep(time.Second)
		c.Net.AddFirewall(leader.Name, owner.Name, simulation.Drop)
		publish(c, device, "t", "on", 1, false)
		time.Sleep(time.Second)
		device.Disconnect()
		publish(c, connect(c, "device", 5, false, holder), "t", "off", 1, false)
		time.Sleep(time.Second)
		c.Heal()
		expectSequence(c, sub, "on", "off")
	})
}
