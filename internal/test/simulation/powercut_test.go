package simulation_test

import (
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
