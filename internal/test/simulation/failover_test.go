package simulation_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// servingAlone are the netsplit settings that let each of two nodes serve without the other.
var servingAlone = map[string]string{
	"allow_register_during_netsplit": "on", "allow_publish_during_netsplit": "on",
	"allow_subscribe_during_netsplit": "on", "allow_unsubscribe_during_netsplit": "on",
}

var subID = message.SessionID{ClientID: "sub"}

// oneCopy is for tests of what happens while the messages of a node cannot be fetched.
var oneCopy = map[string]string{"message_store.copies": "1"}

// awaitCopies waits until every running node has a current replica.
func awaitCopies(c *simulation.Cluster) {
	c.T.Helper()
	c.Await("all copies are current", func() error {
		for _, n := range c.Nodes {
			if n.Running() && findCurrentHolder(n) == 0 {
				return fmt.Errorf("that of %s is not", n.Name)
			}
		}
		return nil
	})
}

// holderOf returns the node that holds the replica of n, and a node that is neither.
func holderOf(c *simulation.Cluster, n *simulation.Node) (holder, third *simulation.Node) {
	awaitCopies(c)
	for _, o := range c.Nodes {
		if o.Parts().Node == findCurrentHolder(n) {
			holder = o
		} else if o != n {
			third = o
		}
	}
	return holder, third
}

// failover is an offline session on one node, and a publisher on another.
type failover struct {
	c        *simulation.Cluster
	home     *simulation.Node
	sub, pub *simulation.Client
	sent     []string
}

// newFailover queues five messages on the first node.
func newFailover(c *simulation.Cluster, pubAt *simulation.Node) *failover {
	awaitCopies(c)
	f := &failover{c: c, home: c.Nodes[0], sub: connect(c, "sub", 5, true, c.Nodes[0]), pub: connect(c, "pub", 5, false, pubAt)}
	subscribe(c, f.sub, "t", 2)
	f.sub.Disconnect()
	time.Sleep(time.Second)
	f.publish(5)
	return f
}

func (f *failover) publish(n int) {
	f.c.T.Helper()
	for range n {
		f.sent = append(f.sent, fmt.Sprintf("m%03d", len(f.sent)))
		publish(f.c, f.pub, "t", f.sent[len(f.sent)-1], 2, false)
	}
}

// reconnect connects the subscriber, and checks that it has each message once and in order.
func (f *failover) reconnect(n *simulation.Node) {
	f.c.T.Helper()
	f.c.Await("the subscriber connects", func() error {
		present, err := f.sub.Connect(n)
		if err == nil && !present {
			f.c.T.Fatal("the session is missing")
		}
		return err
	})
	f.check()
}

func (f *failover) check() {
	f.c.T.Helper()
	time.Sleep(5 * time.Second)
	var got []string
	for _, r := range f.sub.Got() {
		got = append(got, r.Payload)
	}
	if diff := cmp.Diff(f.sent, got); diff != "" {
		f.c.T.Fatalf("the subscriber has other messages (-want +got):\n%s\n%s", diff, f.c.History.About(60))
	}
}

func startNode(c *simulation.Cluster, n *simulation.Node) {
	c.T.Helper()
	if err := n.Start(); err != nil {
		c.T.Fatal(err)
	}
}

// TestQueueOfDeadNodeComesFromItsCopy: the queue and the messages that were spooled since arrive in order, and not
// again when the node returns.
func TestQueueOfDeadNodeComesFromItsCopy(t *testing.T) {
	t.Parallel()
	for name, at := range map[string]func(holder, third *simulation.Node) *simulation.Node{
		"at the holder":   func(holder, _ *simulation.Node) *simulation.Node { return holder },
		"at a third node": func(_, third *simulation.Node) *simulation.Node { return third },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
				next := at(holderOf(c, c.Nodes[0]))
				f := newFailover(c, c.Nodes[1])
				f.home.PowerOff()
				f.publish(5)
				f.reconnect(next)
				f.publish(5)
				time.Sleep(time.Minute) // longer than a session remembers its messages by itself
				if n := metric(c, "cluster_sessions_incomplete", "cluster_messages_from_copy_uncertain"); n != 0 {
					c.T.Errorf("%d sessions are incomplete or messages uncertain", n)
				}
				startNode(c, f.home)
				c.AwaitSettled()
				f.check()
				f.reconnect(f.home)
				time.Sleep(time.Second) // CONNACK does not wait for the removal of the last source
				if s, _ := f.home.Parts().Meta.Session(subID); len(s.Sources)+len(s.Copied) > 0 {
					c.T.Errorf("the session still has %v and %v", s.Sources, s.Copied)
				}
			})
		})
	}
}

// TestSessionReturnsToItsNodeBeforeItsCopyIsDeleted: the node deletes the copied messages when it becomes the owner again.
func TestSessionReturnsToItsNodeBeforeItsCopyIsDeleted(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 2, Nodes: 5}, func(c *simulation.Cluster) {
		holder, _ := holderOf(c, c.Nodes[0])
		f := newFailover(c, holder)
		next := c.Nodes[slices.IndexFunc(c.Nodes, func(n *simulation.Node) bool { // its own copy has to stay current
			return n != f.home && n != holder && findCurrentHolder(n) != f.home.Parts().Node
		})]
		f.home.Kill()
		f.reconnect(next)
		next.Kill()
		startNode(c, f.home)
		f.publish(2)
		f.reconnect(f.home)
	})
}

func TestSurvivorOfTwoServesAllQueues(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 3, Nodes: 2, Settings: servingAlone}, func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[1])
		f.home.Kill()
		f.publish(5)
		f.reconnect(c.Nodes[1])
		if n := metric(c, "cluster_messages_from_copy_uncertain"); n != 5 { // the others were in the survivor's outbox
			c.T.Errorf("%d messages count as uncertain", n)
		}
		time.Sleep(time.Minute)
		startNode(c, f.home)
		c.AwaitSettled()
		f.check()
	})
}

// TestMessagesAcknowledgedAloneAreKept: a node that returns deletes only what its copy had.
func TestMessagesAcknowledgedAloneAreKept(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 4, Nodes: 2, Settings: servingAlone}, func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[0])
		c.Split(c.Nodes[:1], c.Nodes[1:])
		time.Sleep(10 * time.Second)
		releaseHeld(c, c.Nodes[1])
		f.reconnect(c.Nodes[1])
		f.publish(5)
		time.Sleep(time.Minute)
		c.Heal()
		c.AwaitSettled()
		f.check()
	})
}

func TestRemovedNodeLeavesNoLoss(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3}, func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[1])
		f.home.Kill()
		f.publish(5)
		if err := c.Nodes[1].Leave(f.home.FullName()); err != nil {
			c.T.Fatal(err)
		}
		c.Await("the copy is given up", func() error {
			if list := c.Nodes[1].Parts().Meta.Replicas(); len(list) != 2 {
				return fmt.Errorf("the metadata has %v", list)
			}
			return nil
		})
		f.reconnect(c.Nodes[2])
		if lost := c.Losses(); len(lost) > 0 {
			c.T.Errorf("losses: %v", lost)
		}
	})
}

// TestSpoolOfRemovedNodeIsDelivered: a node has acknowledged messages for one that was down, and then loses its disk.
func TestSpoolOfRemovedNodeIsDelivered(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 6, Nodes: 5}, func(c *simulation.Cluster) {
		awaitCopies(c)
		lost := c.Nodes[slices.IndexFunc(c.Nodes[1:], func(n *simulation.Node) bool { return findCurrentHolder(n) != c.Nodes[0].Parts().Node })+1]
		f := newFailover(c, lost)
		f.home.Kill()
		f.publish(5)
		lost.Kill()
		startNode(c, f.home)
		c.Await("the node is removed", func() error { return f.home.Leave(lost.FullName()) })
		time.Sleep(5 * time.Second)
		f.reconnect(f.home)
	})
}

func TestSessionsOfDeadNodeMoveWithoutClients(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 7, Nodes: 3}, func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[1])
		member := connect(c, "member", 5, true, f.home)
		subscribe(c, member, "$share/g/t", 1)
		member.Disconnect()
		time.Sleep(time.Second)
		f.publish(3)
		f.home.Kill()
		other := connect(c, "other", 5, true, c.Nodes[2])
		subscribe(c, other, "$share/g/t", 1)
		expect(c, other, f.sent[5:]...)
		f.publish(3)
		if owner := c.Nodes[1].Parts().Cluster.Owner(subID); owner != f.home.FullName() {
			c.T.Errorf("a session without a group has moved to %s at once", owner)
		}
		time.Sleep(11 * time.Minute)
		if n := metric(c, "cluster_spool_bytes"); n > 100 || c.Nodes[1].Parts().Cluster.Owner(subID) == f.home.FullName() {
			c.T.Errorf("the session has not moved, or %d bytes are still spooled", n)
		}
		awaitCopies(c)
		f.reconnect(c.Nodes[2])
	})
}

func TestDeadHolderPausesBriefly(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 8, Nodes: 3}, func(c *simulation.Cluster) {
		holder, third := holderOf(c, c.Nodes[0])
		f := newFailover(c, c.Nodes[0])
		holder.PowerOff()
		began := time.Now()
		if f.publish(1); time.Since(began) > 3*time.Second {
			c.T.Errorf("the acknowledgement took %v", time.Since(began))
		}
		if findCurrentHolder(f.home) != 0 || metric(c, "message_store_copy_missing") == 0 {
			c.T.Error("the copy still counts as current")
		}
		time.Sleep(70 * time.Second)
		if findCurrentHolder(f.home) != third.Parts().Node {
			c.T.Fatal("the third node has not become the holder")
		}
		startNode(c, holder)
		c.AwaitSettled()
		f.home.Kill()
		f.reconnect(holder)
	})
}

// TestReturningHolderCatchesUpFromTheLog also shows that a copy that is behind is not used.
func TestReturningHolderCatchesUpFromTheLog(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 9, Nodes: 3, Settings: map[string]string{"message_store.copy_rate": "1"}}, func(c *simulation.Cluster) {
		holder, third := holderOf(c, c.Nodes[0])
		f := newFailover(c, third)
		before, _ := f.home.Parts().Meta.Replica(f.home.Parts().Node)
		holder.Kill()
		f.publish(5)
		startNode(c, holder)
		awaitCopies(c)
		if after, _ := f.home.Parts().Meta.Replica(f.home.Parts().Node); after.Log != before.Log {
			c.T.Error("the node has begun another log")
		}
		f.home.Kill()
		f.reconnect(third)
	})
}

// The copy takes longer than Raft allows by default for a snapshot of its size.
func TestCopyAtALowRateCompletes(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 9, Nodes: 3, Settings: map[string]string{"message_store.copy_rate": "15KB"}}, func(c *simulation.Cluster) {
		holder, third := holderOf(c, c.Nodes[0])
		f := newFailover(c, third)
		large := connect(c, "large", 5, true, f.home)
		subscribe(c, large, "large", 1)
		large.Disconnect()
		incompressible := make([]byte, 400<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(incompressible)
		publish(c, f.pub, "large", string(incompressible), 1, false)
		r := tailRun{f, holder}
		r.pause(true)
		r.write("tail")
		f.home.Kill() // a node that is ahead of its copy sends its whole store
		startNode(c, f.home)
		time.Sleep(time.Second)
		if f.home.Parts().Replica.IsCurrent() {
			c.T.Fatal("the copy is current sooner than the rate allows")
		}
		time.Sleep(time.Minute)
		if !f.home.Parts().Replica.IsCurrent() {
			c.T.Fatal("the copy is not current after twice the time that it needs")
		}
		f.home.Kill()
		f.reconnect(holder)
	})
}

func TestRefuseWithoutCopy(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 10, Nodes: 3, Settings: map[string]string{"message_store.without_copy": "refuse"}}, func(c *simulation.Cluster) {
		holder, _ := holderOf(c, c.Nodes[0])
		f := newFailover(c, c.Nodes[0])
		holder.PowerOff()
		written := f.pub.Publish("t", "written", 2, false) // before the node gives up its holder, so it cannot be refused
		<-f.pub.Gone()
		refused := connect(c, "other", 5, false, f.home).Publish("t", "refused", 2, false)
		if <-refused.Done(); refused.Kept || written.Kept {
			c.T.Fatal("a message was acknowledged without a second copy")
		}
		if f.home.Parts().Replica.AcceptsMessages() {
			c.T.Error("the node is ready although it refuses messages")
		}
		startNode(c, holder)
		awaitCopies(c)
		if !f.home.Parts().Replica.AcceptsMessages() {
			c.T.Error("the node is not ready with a current copy")
		}
		f.sent, f.pub = append(f.sent, "written"), connect(c, "next", 5, false, f.home)
		f.publish(2)
		f.reconnect(f.home)
	})
}

func TestReplicasAreSpreadOverTheMembers(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 6, Nodes: 5}, func(c *simulation.Cluster) {
		awaitCopies(c)
		copies := map[message.NodeID]int{}
		for _, n := range c.Nodes {
			if copies[findCurrentHolder(n)]++; copies[findCurrentHolder(n)] > 2 {
				c.T.Fatalf("the members hold %v", copies)
			}
		}
	})
}

func TestCopiesGoToAnotherZone(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 12, Nodes: 4}, func(c *simulation.Cluster) {
		zones := map[*simulation.Node]string{}
		for i, n := range c.Nodes {
			n.Stop()
			zones[n] = []string{"a", "a", "a", "b"}[i]
			n.Settings = map[string]string{"cluster.zone": zones[n]}
			startNode(c, n)
			c.AwaitSettled()
		}
		time.Sleep(5 * time.Second)
		for _, n := range c.Nodes {
			if holder, _ := holderOf(c, n); zones[holder] == zones[n] {
				c.T.Errorf("the copy of %s is in its own zone", n.Name)
			}
		}
	})
}

func setCopies(c *simulation.Cluster, copies string) {
	for _, n := range c.Nodes {
		if _, _, err := n.Parts().Settings.Set([]config.Override{{Key: "message_store.copies", Value: copies}}, false); err != nil {
			c.T.Fatal(err)
		}
	}
}

func TestCopiesChangeAtRunTime(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 13, Nodes: 3}, func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[1])
		for _, copies := range []string{"1", "2"} {
			setCopies(c, copies)
			time.Sleep(2 * time.Second)
			if n := len(f.home.Parts().Meta.Replicas()); (n == 0) != (copies == "1") {
				c.T.Fatalf("%d replicas with copies = %s", n, copies)
			}
			f.publish(3)
		}
		f.home.Kill()
		f.reconnect(c.Nodes[2])
	})
}

// TestResentMessageWhileTheFormerNodeIsCutOff: only the former node knows that the subscriber has the message. Its copy cannot
// be used, because the holder still reaches it.
func TestResentMessageWhileTheFormerNodeIsCutOff(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 14, Nodes: 5, Settings: keepingClients}, func(c *simulation.Cluster) {
		followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == c.Leader() })
		former := followers[0]
		holder, _ := holderOf(c, former)
		others := slices.DeleteFunc(followers[1:], func(n *simulation.Node) bool { return n == holder })
		next, failing := others[0], others[1]
		sub, pub := connect(c, "sub", 5, true, former), connect(c, "pub", 4, true, c.Leader())
		subscribe(c, sub, "t", 2)
		subscribe(c, connect(c, "other", 5, true, failing), "t", 2)
		failing.FailStore(0, 100)
		sending := pub.Publish("t", "once", 2, false)
		time.Sleep(100 * time.Millisecond) // the acknowledgement waits for the failing node
		pub.Drop()
		failing.FailStore(0, 0)
		expect(c, sub, "once")
		c.Split([]*simulation.Node{former}, []*simulation.Node{next})
		time.Sleep(5 * time.Second)
		sub.Disconnect()
		c.Await("the subscriber moves", func() error { _, err := sub.Connect(next); return err })
		c.Await("the publisher returns", func() error { _, err := pub.Connect(c.Leader()); return err })
		<-sending.Done()
		c.Heal()
		time.Sleep(10 * time.Second)
		expect(c, sub, "once")
	})
}

// TestResentGroupMessageWhileItsNodeIsDown: only a node that is down knows that a member of the group has the message.
func TestResentGroupMessageWhileItsNodeIsDown(t *testing.T) {
	t.Parallel()
	for name, isMoving := range map[string]bool{"the member stays": false, "the member moves": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 15, Nodes: 5, Settings: oneCopy}, func(c *simulation.Cluster) {
				followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == c.Leader() })
				down, next, failing := followers[0], followers[1], followers[2]
				first, pub := connect(c, "first", 5, true, down), connect(c, "pub", 4, true, c.Leader())
				subscribe(c, first, "$share/g/t", 2)
				subscribe(c, connect(c, "other", 5, true, failing), "t", 2)
				failing.FailStore(0, 100)
				sending := pub.Publish("t", "once", 2, false)
				time.Sleep(100 * time.Millisecond) // the acknowledgement waits for the failing node
				pub.Drop()
				failing.FailStore(0, 0)
				expect(c, first, "once")
				time.Sleep(storeBackoff)
				second := connect(c, "second", 5, true, next)
				subscribe(c, second, "$share/g/t", 2)
				down.Kill()
				if isMoving {
					c.Await("the member moves", func() error { _, err := first.Connect(next); return err })
				}
				c.Await("the publisher returns", func() error { _, err := pub.Connect(c.Leader()); return err })
				time.Sleep(10 * time.Second) // the node is declared down, and its spool is offered to the group
				startNode(c, down)
				c.AwaitSettled()
				time.Sleep(5 * time.Second)
				if got := slices.Concat(first.Got(), second.Got()); len(got) != 1 || !sending.Kept {
					c.T.Errorf("the group has the message %d times; acknowledged: %v\n%s", len(got), sending.Kept, c.History.About(60))
				}
			})
		})
	}
}

// storeBackoff is the longest pause after which a message store tries its disk again.
const storeBackoff = 16 * time.Second
