package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// storeRecovery is longer than a message store needs to reopen, plus the pauses of a transfer.
const storeRecovery = 3 * time.Minute

// The new owner cannot store the messages that it has fetched. It must not take them for duplicates the next time.
func TestFailedImportIsRepeated(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		former, owner := followers[0], followers[1]
		sub := leaveSession(c, "sub", former)
		sent := publishSeries(c, leader, 5, 0)
		former.Stop()
		mustResume(c, sub, owner)
		time.Sleep(time.Second)
		owner.FailStore(0, 100)
		mustStart(c, former)
		time.Sleep(10 * time.Second)
		owner.FailStore(0, 0)
		time.Sleep(storeRecovery)
		mustResume(c, sub, owner)
		expectOnly(c, sub, sent...)
	})
}

// A session returns to a node that still has its messages, but cannot write. The node must not forget them.
func TestFailedOpenKeepsTheFormerQueue(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		broken := followers[0]
		sub := leaveSession(c, "sub", broken)
		sent := publishSeries(c, leader, 5, 0)
		broken.FailStore(0, 100)
		mustResume(c, sub, leader)
		if _, err := sub.Connect(broken); err == nil {
			t.Fatal("a node that cannot write has accepted a durable session")
		}
		if _, err := sub.Connect(leader); err != nil {
			t.Fatal(err)
		}
		broken.FailStore(0, 0)
		time.Sleep(storeRecovery)
		expectOnly(c, sub, sent...)
	})
}

// The node still reports to the leader, but cannot apply any change.
func TestFollowerWithAFullDiskDoesNotBlockTheOthers(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		cl := connect(c, "c", 5, false, c.Nodes[0])
		c.Nodes[2].FillDisk()
		began := time.Now()
		publish(c, cl, "state", "on", 1, true)
		subscribe(c, cl, "state", 1)
		if expect(c, cl, "on"); time.Since(began) > 5*time.Second {
			c.T.Errorf("the client has waited for %v", time.Since(began))
		}
		c.Nodes[2].EmptyDisk()
		c.AwaitSettled()
	})
}

// The node with the full disk still answers heartbeats. The others would wait for its queues, and one of two also for its vote.
func TestNodeWithAFullDiskStepsAside(t *testing.T) {
	t.Parallel()
	for _, o := range []simulation.Options{{Seed: 1, Nodes: 2, Settings: servingAlone}, {Seed: 1, Nodes: 3}} {
		bubble(t, o, func(c *simulation.Cluster) {
			f := newFailover(c, c.Nodes[1])
			f.home.FillDisk()
			began := time.Now()
			if mustResume(c, f.sub, c.Nodes[1]); time.Since(began) > 10*time.Second {
				c.T.Errorf("the client has waited for %v", time.Since(began))
			}
			time.Sleep(5 * time.Second) // disk.timeout
			f.publish(5)
			f.check()
			f.home.EmptyDisk()
			c.AwaitSettled()
			f.reconnect(f.home)
		})
	}
}

// A former owner that does not answer cannot have delivered a message that was queued after its stay.
func TestSilentSourceDoesNotHoldBackLaterMessages(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: map[string]string{"disk.timeout": "0s"}}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		sub := leaveSession(c, "sub", followers[0])
		defer followers[0].HangDisk("messages")()
		mustResume(c, sub, followers[1])
		sub.Disconnect()
		pub := connect(c, "publisher", 5, false, leader)
		publish(c, pub, "t", "first", 2, false)
		mustResume(c, sub, leader)
		publish(c, pub, "t", "second", 2, false)
		expectOnly(c, sub, "first", "second")
	})
}

// Raft doubles its pause after each entry that a follower could not store. Sessions cannot leave that node until it has caught up.
func TestFollowerCatchesUpSoonAfterAFullDisk(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: map[string]string{"disk.timeout": "0s"}}, func(c *simulation.Cluster) {
		leader, follower := c.Nodes[0], c.Nodes[2]
		cl := connect(c, "c", 5, false, leader)
		follower.FillDisk()
		cl.Publish("state", "on", 1, true)
		time.Sleep(22 * time.Second)
		follower.EmptyDisk()
		index := leader.Parts().Meta.Applied()
		if time.Sleep(3 * time.Second); follower.Parts().Meta.Applied() < index {
			c.T.Errorf("the follower has applied %d of %d entries", follower.Parts().Meta.Applied(), index)
		}
	})
}
