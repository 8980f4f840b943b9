package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// summarizeWaits returns lines such as "topic_order 3 n2 limited releasable".
func summarizeWaits(c *simulation.Cluster, list []*pb.Wait) (lines []string) {
	for _, w := range list {
		awaited := slices.IndexFunc(c.Nodes, func(n *simulation.Node) bool { return n.FullName() == w.GetAwaitedNode() })
		line := fmt.Sprint(w.GetKind(), " ", w.GetCount(), " n", awaited+1)
		if w.RemainingSeconds != nil {
			line += " limited"
		}
		if w.GetCommand() != "" {
			line += " releasable"
		}
		if (w.GetCommand() == "") == (w.GetObstacle() == "") {
			c.T.Errorf("a wait needs either a command or an obstacle: %v", w)
		}
		lines = append(lines, line)
	}
	return lines
}

// expectWaits checks the report of a node, and that its metric agrees.
func expectWaits(c *simulation.Cluster, n *simulation.Node, want ...string) {
	c.T.Helper()
	conn, err := n.DialAdmin(c.T.Context())
	if err != nil {
		c.T.Fatal(err)
	}
	status, err := pb.NewNodeServiceClient(conn).GetNodeStatus(c.T.Context(), &pb.GetNodeStatusRequest{})
	if got := summarizeWaits(c, status.GetWaits()); err != nil || !slices.Equal(got, want) {
		c.T.Fatalf("%s reports %q, want %q: %v\n%v\n%s", n.Name, got, want, err, status.GetWaits(), c.History.About(30))
	}
	var gauge int64
	for _, s := range n.Parts().Metrics.Samples() {
		if s.Name == "cluster_waits" {
			gauge += s.Value
		}
	}
	if gauge != int64(len(want)) {
		c.T.Errorf("cluster_waits is %d, want %d", gauge, len(want))
	}
}

// expectReleased runs release-held, and checks the waits that it has ended.
func expectReleased(c *simulation.Cluster, n *simulation.Node, want ...string) {
	c.T.Helper()
	conn, err := n.DialAdmin(c.T.Context())
	if err != nil {
		c.T.Fatal(err)
	}
	resp, err := pb.NewMaintenanceServiceClient(conn).ReleaseHeldWork(c.T.Context(), &pb.ReleaseHeldWorkRequest{})
	if got := summarizeWaits(c, resp.GetReleased()); err != nil || !slices.Equal(got, want) || resp.GetChanged() != (want != nil) {
		c.T.Fatalf("%s has released %q, want %q: %v\n%v\n%s", n.Name, got, want, err, resp, c.History.About(30))
	}
	expectWaits(c, n, summarizeWaits(c, resp.GetRemaining())...)
}

// releaseHeld runs release-held, which has to end a wait.
func releaseHeld(c *simulation.Cluster, n *simulation.Node) {
	c.T.Helper()
	conn, err := n.DialAdmin(c.T.Context())
	if err != nil {
		c.T.Fatal(err)
	}
	if resp, err := pb.NewMaintenanceServiceClient(conn).ReleaseHeldWork(c.T.Context(), &pb.ReleaseHeldWorkRequest{}); !resp.GetChanged() {
		c.T.Fatalf("%s has released nothing: %v\n%v\n%s", n.Name, err, resp, c.History.About(30))
	}
}

func TestReleaseTakesOverASilentNodeInOrder(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{Policy: "by_topic"})
		q.produce(a, 2, "1")
		q.produce(b, 2, "2")
		expectWaits(q.Cluster, a)
		b.PowerOff()
		time.Sleep(10 * time.Second)
		q.produce(a, 2, "3")
		q.expectWork(a)
		want := []string{"takeover 1 n2 releasable", "topic_order 2 n2 limited releasable"}
		expectWaits(q.Cluster, a, want...)
		expectReleased(q.Cluster, a, want...)
		expectWaits(q.Cluster, a)
		q.expectWork(a, "1", "2", "3")

		q.startAndWait(b)
		q.expectWork(a)
		b.PowerOff() // the decision was about the first outage only
		time.Sleep(10 * time.Second)
		q.produce(a, 2, "4")
		q.expectWork(a)
	})
}

func TestReleaseDoesNotWaitForATakeoverThatFails(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{Policy: "by_topic"})
		q.produce(b, 2, "1")
		b.PowerOff()
		time.Sleep(10 * time.Second)
		q.produce(a, 2, "2")
		a.FailStore(0, 100) // the second copy is on that disk too
		expectReleased(q.Cluster, a, "topic_order 1 n2 limited releasable")
		expectWaits(q.Cluster, a, "takeover 1 n2")
		a.FailStore(0, 0)
		time.Sleep(storeRecovery)
		expectWaits(q.Cluster, a)
	})
}

func TestReleaseEndsTheWaitForAStartingNode(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		q.declare(groupRules{})
		home := c.Nodes[0]
		dispatcher, third := holderOf(c, home)
		q.produce(dispatcher, 2, "job")
		q.expectJobs(q.joinBuiltIn(home, 10), 1)
		dispatcher.Kill()
		time.Sleep(3 * time.Second)
		third.Kill()
		home.Kill()

		startNode(c, third)
		q.startAndWait(dispatcher)
		sink := q.joinBuiltIn(dispatcher, 10)
		q.expectJobs(sink, 0)
		expectWaits(c, dispatcher, "dispatched_jobs 1 n1 limited releasable")
		expectReleased(c, dispatcher, "dispatched_jobs 1 n1 limited releasable")
		q.expectJobs(sink, 1)
	})
}

func TestReleaseNeedsAMajority(t *testing.T) {
	t.Parallel()
	o := pairWith()
	o.Nodes, o.HasWitness = 3, true
	bubble(t, o, func(c *simulation.Cluster) {
		time.Sleep(3 * time.Second) // for the second copies
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		q.declare(groupRules{Policy: "by_topic"})
		q.produce(c.Nodes[0], 2, "job")
		c.Nodes[2].PowerOff()
		c.Nodes[1].PowerOff()
		time.Sleep(10 * time.Second)
		expectWaits(c, c.Nodes[0], "takeover 0 n2", "topic_order 1 n2")
		expectReleased(c, c.Nodes[0])
	})
}

func TestTopicThatWaitsForABusyNodeIsReported(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{Policy: "by_topic", RetriesRejected: true, RetryDelay: time.Second})
		q.join(q.newWorker("slow", true, time.Minute), b)
		q.produce(b, 1, "1")
		q.produce(a, 1, "2")
		time.Sleep(10 * time.Second)
		expectWaits(q.Cluster, a)
		time.Sleep(25 * time.Second)
		expectWaits(q.Cluster, a, "topic_grant 1 n2")
		expectReleased(q.Cluster, a)
		time.Sleep(30 * time.Second)
		expectWaits(q.Cluster, a)
	})
}

func TestWaitForTheQueueOnAFailingDiskIsReported(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		source, owner := c.Nodes[0], c.Nodes[1]
		sub, pub := connect(c, "sub", 5, true, source), connect(c, "pub", 5, false, owner)
		subscribe(c, sub, "t", 1)
		c.Net.Partition(source.Name, "client")
		publish(c, pub, "t", "old", 1, false)
		source.FailStore(100, 100)
		mustResume(c, sub, owner)
		publish(c, pub, "t", "new", 1, false)
		time.Sleep(15 * time.Second)
		expectWaits(c, owner, "message_order 1 n1 limited", "moved_queue 1 n1")
		expectReleased(c, owner)
		time.Sleep(20 * time.Second)
		expectWaits(c, owner, "moved_queue 1 n1")
		source.FailStore(0, 0)
		time.Sleep(storeRecovery)
		expectWaits(c, owner)
	})
}

func TestWaitForTheOutboxOnAFailingDiskIsReported(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		former, next := c.Nodes[0], c.Nodes[1]
		sub, pub := connect(c, "sub", 5, true, next), connect(c, "pub", 5, true, former)
		subscribe(c, sub, "t", 2)
		former.FailStore(0, 100)
		pub.Publish("t", "old", 2, false) // it stays in the outbox until its write succeeds
		time.Sleep(time.Second)
		pub.Forget()
		time.Sleep(time.Second)
		publish(c, connect(c, "successor", 5, false, next), "t", "new", 1, false)
		time.Sleep(10 * time.Second)
		expectWaits(c, next, "message_order 1 n1 limited")
		time.Sleep(50 * time.Second)
		expectWaits(c, next)
		expectSequence(c, sub, "new")
		former.FailStore(0, 0)
	})
}

func TestMessagesForANodeThatCannotStoreThemAreReported(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		sender, owner := c.Nodes[0], c.Nodes[1]
		sub, pub := connect(c, "sub", 5, true, owner), connect(c, "pub", 5, true, sender)
		subscribe(c, sub, "t", 1)
		owner.FailStore(0, 100)
		pub.Publish("t", "m", 1, false)
		time.Sleep(10 * time.Second)
		expectWaits(c, sender, "spool 1 n2")
		owner.FailStore(0, 0)
		time.Sleep(storeRecovery)
		expectWaits(c, sender)
	})
}
