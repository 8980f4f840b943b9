package simulation_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// wipeAndRemove deletes the metadata of a stopped node, and removes the node from its cluster.
func wipeAndRemove(c *simulation.Cluster, n, via *simulation.Node) {
	c.T.Helper()
	if err := n.WipeMetadata(); err != nil {
		c.T.Fatal(err)
	}
	c.Await("the removal of "+n.Name, func() error { return via.Leave(n.FullName()) })
}

func mustJoin(c *simulation.Cluster, n, via *simulation.Node) {
	c.T.Helper()
	if err := n.Join(via); err != nil {
		c.T.Fatal(err)
	}
}

// The spool of a wiped node has frames with high sequence numbers. The receiver must not take new frames for older ones.
func TestNewFramesFollowThoseFromBeforeAWipe(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		wiped, owner := followers[0], followers[1]
		sub := leaveSession(c, "sub", owner)
		wiped.Stop()
		mustStart(c, wiped)
		c.AwaitSettled()
		owner.Stop()
		publish(c, connect(c, "pub", 5, false, wiped), "t", "before", 1, false)
		wiped.Stop()
		mustStart(c, owner)
		wipeAndRemove(c, wiped, leader)
		mustStart(c, wiped)
		mustJoin(c, wiped, leader)
		publish(c, connect(c, "pub", 5, false, wiped), "t", "after", 1, false)
		mustResume(c, sub, owner)
		expectOnly(c, sub, "before", "after")
	})
}

// A node that leaves would take its spools with it.
func TestLeaveWaitsForTheSpools(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 5, LeaveTimeout: 10 * time.Second, Settings: oneCopy}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		leaving, owner := followers[0], followers[1]
		sub := leaveSession(c, "sub", owner)
		owner.Stop()
		sent := publishSeries(c, leaving, 3, 0)
		if err := leader.Leave(leaving.FullName()); err == nil || !strings.Contains(err.Error(), owner.FullName()) {
			t.Fatalf("leaving with messages for %s: %v", owner.Name, err)
		}
		mustStart(c, owner)
		c.AwaitSettled()
		if err := leader.Leave(leaving.FullName()); err != nil {
			t.Fatal(err)
		}
		mustResume(c, sub, owner)
		expectOnly(c, sub, sent...)
	})
}

// A store that waits for its second copy can finish writing a frame long after the frame's node was removed.
func TestLateFrameForARemovedNodeIsDelivered(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		removed := followers[0]
		sub, id := leaveSession(c, "sub", removed), removed.Parts().Node
		removed.Kill()
		wipeAndRemove(c, removed, leader)
		time.Sleep(10 * time.Second)
		spoolLate(c, leader, id, sub)
		time.Sleep(time.Minute)
		mustResume(c, sub, leader)
		expectOnly(c, sub, "late")
	})
}

// A node that was given up joins again under its old ID, so it gets the frames that are still spooled for it. Its old
// metadata says that it owns their sessions, although it has handed their queues over.
func TestRejoiningNodeForwardsItsSpooledFrames(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: oneCopy}, func(c *simulation.Cluster) {
		survivor, givenUp := c.Nodes[0], c.Nodes[1]
		sub, id := leaveSession(c, "sub", givenUp), givenUp.Parts().Node
		givenUp.Kill()
		c.Await("the forced recovery", func() error { return survivor.GiveUp(givenUp.FullName()) })
		mustStart(c, givenUp)
		mustResume(c, sub, survivor)
		awaitStored(c, givenUp, 0, 0)
		time.Sleep(5 * time.Second) // the survivor has stopped rerouting
		spoolLate(c, survivor, id, sub)
		c.Net.SetDelay(50 * time.Millisecond) // the link needs fewer round trips than the join
		if err := givenUp.Join(survivor); err != nil {
			t.Fatal(err)
		}
		c.AwaitSettled()
		expectOnly(c, sub, "late")
	})
}

// spoolLate writes the message "late" for a subscriber into a node's spool for a former member.
func spoolLate(c *simulation.Cluster, n *simulation.Node, former message.NodeID, sub *simulation.Client) {
	c.T.Helper()
	it := &disklist.Item{IsStored: true}
	it.Message = &message.Message{Topic: "t", Payload: []byte("late"), QoS: 1}
	it.Entry = msgstore.Entry{QoS: 1, To: msgstore.Address{ClientID: sub.ID, Selector: msgstore.SelectByStamp(math.MaxUint64)}}
	if err := n.Parts().Txns.DoAndWait(c.T.Context(), func(tx *txn.Tx) error {
		n.Parts().Outboxes.Add(tx, outbox.Target{Kind: outbox.ToSession, Session: message.SessionID{ClientID: sub.ID}}, it, 1)
		return nil
	}); err != nil {
		c.T.Fatal(err)
	}
}

// A node delivers a message and fails before it has answered. The frame comes again, but not to a new clean session.
func TestSpooledFrameSkipsNewCleanSessions(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		sender, receiver := followers[0], followers[1]
		sub := connect(c, "sub", 5, false, receiver)
		subscribe(c, sub, "t", 2)
		c.Net.Partition(receiver.Name, sender.Name)
		sent := publishSeries(c, sender, 1, 0)
		receiver.Kill()
		mustStart(c, receiver)
		if _, err := sub.Connect(receiver); err != nil {
			t.Fatal(err)
		}
		subscribe(c, sub, "t", 2)
		c.Net.Restore(receiver.Name, sender.Name)
		c.AwaitSettled()
		publish(c, connect(c, "pub", 5, false, leader), "t", "new", 2, false)
		expectOnly(c, sub, append(sent, "new")...)
	})
}

// A frame of QoS 0 waits for an isolated node, and the subscriber moves there after it has got the message.
func TestQoS0ArrivesOnceAfterAMoveWithoutQuorum(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: allowAllInNetsplit()}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		isolated := followers[0]
		subscribe(c, connect(c, "stayer", 5, true, isolated), "t", 0)
		sub := connect(c, "sub", 5, true, leader)
		subscribe(c, sub, "t", 0)
		c.Split([]*simulation.Node{isolated}, []*simulation.Node{leader, followers[1]})
		connect(c, "pub", 5, false, leader).Publish("t", "once", 0, false)
		time.Sleep(15 * time.Second)
		mustResume(c, sub, isolated)
		c.Net.Restore(leader.Name, isolated.Name)
		c.Net.Restore(isolated.Name, leader.Name)
		expectOnly(c, sub, "once")
	})
}

// A node stops while a registration waits for the netsplit to be detected. The refused client never had a will.
func TestRefusedConnectLeavesNoWill(t *testing.T) {
	t.Parallel()
	settings := allowAllInNetsplit()
	settings["shutdown_timeout"] = "30s"
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: settings}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		isolated := followers[0]
		watcher := connect(c, "watcher", 5, true, leader)
		subscribe(c, watcher, "w", 1)
		connect(c, "other", 5, true, isolated) // the stop waits until the end of this connection is recorded
		c.Split([]*simulation.Node{isolated}, []*simulation.Node{leader, followers[1]})
		device := c.Client("device", 5, true)
		device.Will = &packet.Will{Topic: "w", Payload: []byte("offline"), QoS: 1}
		go func() {
			if _, err := device.Connect(isolated); err == nil {
				t.Error("the client was accepted before the netsplit was detected")
			}
		}()
		time.Sleep(200 * time.Millisecond)
		isolated.Stop()
		c.Heal()
		mustStart(c, isolated)
		expectOnly(c, watcher)
	})
}
