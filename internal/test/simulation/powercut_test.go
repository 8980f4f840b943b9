package simulation_test

import (
	"errors"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// showMember returns one member as another node sees it.
func showMember(c *simulation.Cluster, at, member *simulation.Node) *pb.Member {
	c.T.Helper()
	conn, err := at.DialAdmin(c.T.Context())
	if err != nil {
		c.T.Fatal(err)
	}
	view, err := pb.NewClusterServiceClient(conn).ShowCluster(c.T.Context(), &pb.ShowClusterRequest{})
	for _, m := range view.GetMembers() {
		if m.GetNode() == member.FullName() {
			return m
		}
	}
	c.T.Fatalf("%s does not show %s: %v", at.Name, member.Name, err)
	return nil
}

// After a power cut of both nodes, the one that returns cannot tell whether the other has continued. It waits for reassign_after, which is set.
func TestSurvivorOfAPowerCutTakesOver(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.reassign_after", "2m"), func(c *simulation.Cluster) {
		worker := connect(c, "worker", 5, true, c.Nodes[0])
		subscribe(c, worker, "$share/g/t", 2)
		worker.Disconnect()
		f, survivor := newFailover(c, c.Nodes[0]), c.Nodes[1]
		time.Sleep(time.Second)
		survivor.PowerOff()
		f.home.PowerOff()
		startNode(c, survivor)
		time.Sleep(time.Minute)
		expectRefusal(c, survivor)
		expectWaits(c, survivor, "held_work 0 n1 limited releasable", "takeover 5 n1")

		time.Sleep(time.Minute)
		reconnectAll(c, survivor, f.sub, worker)
		if got := len(worker.Got()) + len(f.sub.Got()); got != 2*len(f.sent) {
			t.Errorf("%d of %d messages have arrived", got, 2*len(f.sent))
		}
		if showMember(c, survivor, f.home).GetCopyStale() {
			t.Error("the copy is still shown as stale")
		}
		startNode(c, f.home)
		c.AwaitSettled()
		expectOnly(c, f.sub, f.sent...)
		expect(c, worker, f.sent...)
	})
}

// The copy may be outdated when it is used. What the other node has accepted alone must still arrive when that node returns.
func TestStaleCopyLosesNothing(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.reassign_after", "30s"), func(c *simulation.Cluster) {
		f, survivor := newFailover(c, c.Nodes[0]), c.Nodes[1]
		survivor.PowerOff()
		time.Sleep(10 * time.Second)
		f.publish(5)
		f.home.PowerOff()
		startNode(c, survivor)
		reconnectAll(c, survivor, f.sub)
		time.Sleep(30 * time.Second)
		expect(c, f.sub, f.sent[:5:5]...)
		startNode(c, f.home)
		c.AwaitSettled()
		expectOnly(c, f.sub, f.sent...)
	})
}

// The second node outlives the first, and restarts before any client has needed the copy. It must then use the copy as it would have before.
func TestRestartedSurvivorKnowsAResentPublish(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*simulation.Node){"power cut": (*simulation.Node).PowerOff, "stop": func(n *simulation.Node) { n.Stop() }} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, pairWith(), func(c *simulation.Cluster) {
				former, survivor := c.Nodes[0], c.Nodes[1]
				awaitCopies(c)
				pub, sub := connect(c, "pub", 5, true, former), connect(c, "sub", 5, true, survivor)
				subscribe(c, sub, "t", 2)
				leaveBeforePubrec(c, pub, sub)
				former.PowerOff()
				c.Split(c.Nodes[:1], c.Nodes[1:]) // the host refuses no connection
				time.Sleep(5 * time.Second)
				end(survivor)
				sub.Drop()
				startNode(c, survivor)
				reconnectAll(c, survivor, sub, pub)
				publish(c, pub, "t", "next", 2, false)
				expectOnly(c, sub, "once", "next")

				c.Heal()
				startNode(c, former)
				c.AwaitSettled()
				expectOnly(c, sub, "once", "next")
			})
		})
	}
}

// The first node outlives the second, and delivers what the copy still has. No number of restarts makes that copy usable.
func TestNodeThatStoppedFirstLeavesTheCopyAlone(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		f, first := newFailover(c, c.Nodes[0]), c.Nodes[1]
		first.Stop()
		f.reconnect(f.home)
		time.Sleep(5 * time.Second)
		f.home.PowerOff()
		f.sub.Drop()
		startNode(c, first)
		time.Sleep(10 * time.Second)
		powerCycle(c, first)
		reconnectAll(c, first, f.sub)
		if !showMember(c, first, f.home).GetCopyStale() {
			c.T.Error("the copy is no longer shown as stale")
		}
		expectOnly(c, f.sub, f.sent...)
	})
}

// The second node has no current copy of its own store when it fails, so it has been alone although its partner was running.
func TestNodeWithoutACurrentCopyHasNotOutlivedItsPartner(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		f, first := newFailover(c, c.Nodes[0]), c.Nodes[1]
		f.home.FailStore(0, 100)
		writer := connect(c, "writer", 5, true, first)
		publish(c, writer, "other", "alone", 2, false)
		c.Await("the copy is behind", func() error {
			if r, _ := first.Parts().Meta.Replica(first.Parts().Node); !r.Behind {
				return errors.New("it is current")
			}
			return nil
		})
		time.Sleep(time.Second)
		first.PowerOff()
		f.home.FailStore(0, 0)
		f.reconnect(f.home)
		time.Sleep(5 * time.Second)
		f.home.PowerOff()
		f.sub.Drop()
		startNode(c, first)
		reconnectAll(c, first, f.sub)
		expectOnly(c, f.sub, f.sent...)
	})
}
