package simulation_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// leaveBeforePubrec publishes a message that arrives, and ends the publisher's connection before the answer.
func leaveBeforePubrec(c *simulation.Cluster, pub, sub *simulation.Client) {
	node := pub.Connected()
	time.Sleep(2 * time.Second)
	c.Net.Partition(node.Name, "client")
	pub.Publish("t", "once", 2, false)
	expect(c, sub, "once")
	pub.Drop()
	c.Net.Restore(node.Name, "client")
}

func TestResentPublishWaitsForASlowMove(t *testing.T) {
	t.Parallel()
	settings := maps.Clone(pairSettings)
	settings["remote_enqueue_timeout"] = "0"
	for seed := range uint64(10) { // the packet races with the first page of the queue
		bubble(t, simulation.Options{Seed: seed, Nodes: 2, Settings: settings}, func(c *simulation.Cluster) {
			c.Net.SetDelay(20 * time.Millisecond)
			pub, worker := connect(c, "pub", 4, true, c.Nodes[0]), connect(c, "worker", 4, true, c.Nodes[1])
			subscribe(c, worker, "$share/g/t", 2)
			leaveBeforePubrec(c, pub, worker)
			if _, err := pub.Connect(c.Nodes[1]); err != nil {
				c.T.Fatal(err)
			}
			publish(c, pub, "t", "next", 2, false)
			expect(c, worker, "once", "next")
		})
	}
}

// The former node is running and keeps its majority, so its copy must not be used. The client gets no answer until the link is back.
func TestResentPublishWaitsForARunningNodeBehindACut(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		leader := c.Leader()
		rest := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == leader })
		pub, sub := connect(c, "pub", 5, true, rest[0]), connect(c, "sub", 5, true, leader)
		subscribe(c, sub, "t", 2)
		leaveBeforePubrec(c, pub, sub)
		c.Split(rest[:1], rest[1:])
		time.Sleep(3 * time.Second)
		if _, err := pub.Connect(rest[1]); err != nil {
			c.T.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if expect(c, sub, "once"); pub.Connected() != nil {
			c.T.Fatal("the connection is still open, so the client cannot try another node")
		}
		c.Heal()
		c.AwaitSettled()
		if _, err := pub.Connect(rest[1]); err != nil {
			c.T.Fatal(err)
		}
		publish(c, pub, "t", "next", 2, false)
		expect(c, sub, "once", "next")
	})
}

// The former node has a link, so its copy is not used. It hands over the packet identifiers as soon as its disk works again.
func TestResentPublishWaitsForANodeWithABadDisk(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: pairSettings}, func(c *simulation.Cluster) {
		former := c.Nodes[0]
		pub, worker := connect(c, "pub", 4, true, former), connect(c, "worker", 4, true, c.Nodes[1])
		subscribe(c, worker, "$share/g/t", 2)
		leaveBeforePubrec(c, pub, worker)
		former.FailStore(100, 100)
		time.AfterFunc(8*time.Second, func() { former.FailStore(0, 0) })
		if _, err := pub.Connect(c.Nodes[1]); err != nil {
			c.T.Fatal(err)
		}
		if time.Sleep(7 * time.Second); pub.Connected() == nil {
			c.T.Fatal("the publisher was sent away, although no other node could serve it sooner")
		}
		publish(c, pub, "t", "next", 2, false)
		expectOnly(c, worker, "once", "next")
	})
}

// The majority keeps a connection that the client has left unnoticed, and closes the later one on the node that was cut off.
func TestResentPublishIsKnownFromTheLosingSideOfACut(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: pairSettings}, func(c *simulation.Cluster) {
		alone, majority := c.Nodes[0], c.Nodes[1]
		pub, worker := connect(c, "pub", 4, true, alone), connect(c, "worker", 4, true, alone)
		subscribe(c, worker, "$share/g/t", 2)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		time.Sleep(10 * time.Second)
		mustResume(c, pub, majority)
		publish(c, pub, "other", "first", 2, false)
		if _, err := pub.TakeOver(alone); err != nil {
			c.T.Fatal(err)
		}
		pub.Publish("t", "once", 2, false)
		pub.Drop()
		expect(c, worker, "once")
		c.Heal()
		c.AwaitSettled()
		time.Sleep(5 * time.Second)
		mustResume(c, worker, alone) // the node has closed its connections
		mustResume(c, pub, majority)
		publish(c, pub, "t", "next", 2, false)
		expectOnly(c, worker, "once", "next")
	})
}

// startWithoutTail starts the first node behind a cut, with a store that lacks a message and its identifier. The holder has
// delivered that message from the copy.
func startWithoutTail(c *simulation.Cluster) (pub, worker *simulation.Client) {
	home, holder := c.Nodes[0], c.Nodes[1]
	awaitCopies(c)
	declareJobs(c)
	pub = connect(c, "pub", 5, true, home)
	time.Sleep(2 * time.Second)
	before, release := home.Backup(), home.HangDisk("messages")
	pub.Publish("jobs", "once", 2, false)
	time.Sleep(50 * time.Millisecond)
	time.AfterFunc(time.Millisecond, release)
	home.Kill()
	home.Restore(before)
	worker = newWorker(c, "worker", true, holder)
	expect(c, worker, "once")

	c.Split(c.Nodes[:1], c.Nodes[1:])
	startNode(c, home)
	time.Sleep(5 * time.Second)
	return pub, worker
}

func TestResentPublishIsKnownFromTheTailOfTheCopy(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		pub, worker := startWithoutTail(c)
		c.Heal()
		awaitCopies(c)
		mustResume(c, pub, c.Nodes[0])
		publish(c, pub, "jobs", "next", 2, false)
		expectOnly(c, worker, "once", "next")
	})
}

// The holder's disk fails when the link returns, so the comparison of the store may have to be repeated.
func TestResentPublishWaitsForALateComparison(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		pub, worker := startWithoutTail(c)
		holder := c.Nodes[1]
		holder.FailStore(0, 100)
		store := holder.Parts().Store
		failing := store.NewBatch()
		failing.PutMeta("test", []byte{1})
		store.Commit(failing, nil)
		c.Heal()
		c.AwaitSettled()
		mustResume(c, pub, c.Nodes[0])
		time.Sleep(500 * time.Millisecond)
		holder.FailStore(0, 0)
		awaitCopies(c)
		pub.Drop()
		worker.Drop()
		reconnectAll(c, c.Nodes[0], pub, worker)
		expectOnly(c, worker, "once")
	})
}

// The holder cannot read the tail when the leave begins.
func TestLeaveWaitsForALateComparison(t *testing.T) {
	t.Parallel()
	o := pairWith()
	o.LeaveTimeout = time.Minute
	bubble(t, o, func(c *simulation.Cluster) {
		pub, worker := startWithoutTail(c)
		home, holder := c.Nodes[0], c.Nodes[1]
		holder.FailStore(50, 0)
		time.AfterFunc(4*time.Second, func() { holder.FailStore(0, 0) })
		c.Heal()
		c.Await("the leave", func() error { return home.Leave(home.FullName()) })
		worker.Drop()
		reconnectAll(c, holder, pub, worker)
		publish(c, pub, "jobs", "next", 2, false)
		expectOnly(c, worker, "once", "next")
	})
}

func TestResentPublishIsKnownAfterACrashDuringAStart(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		former, holder := c.Nodes[0], c.Nodes[1]
		c.Net.SetDelay(20 * time.Millisecond)
		pub, worker := connect(c, "pub", 4, true, former), connect(c, "worker", 4, true, holder)
		subscribe(c, worker, "$share/g/t", 2)
		leaveBeforePubrec(c, pub, worker)
		former.PowerOff()
		time.Sleep(3 * time.Second)
		former.FailStart(simulation.StartKilled, time.Minute)
		time.Sleep(5 * time.Second)
		mustResume(c, pub, holder)
		publish(c, pub, "t", "next", 2, false)
		expectOnly(c, worker, "once", "next")
	})
}

// The former node has no copy, and its bad disk delays the identifiers until after the link has broken.
func TestResentPublishWaitsThroughAShortLossOfTheLink(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1", "remote_enqueue_timeout", "0"), func(c *simulation.Cluster) {
		former := c.Nodes[0]
		pub, worker := connect(c, "pub", 4, true, former), connect(c, "worker", 4, true, c.Nodes[1])
		subscribe(c, worker, "$share/g/t", 2)
		leaveBeforePubrec(c, pub, worker)
		former.FailStore(100, 100)
		mustResume(c, pub, c.Nodes[1])
		for _, isIsolated := range []bool{true, false} {
			time.Sleep(300 * time.Millisecond)
			former.Parts().Port.SetIsolated(isIsolated)
		}
		former.FailStore(0, 0)
		time.Sleep(10 * time.Second)
		expectOnly(c, worker, "once")
	})
}

// The outdated copy of a removed node has an earlier message under the same packet identifier as the store with which that node returns.
// Both belong to one connection.
func TestResentPublishIsKnownDespiteAnOutdatedCopy(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		pub := connect(q.Cluster, "pub", 5, true, a)
		pub.ReusesIDs = true
		publishWithoutAnswer := func(job string) []*simulation.Sending {
			q.Net.Partition(a.Name, "client")
			defer time.Sleep(time.Second)
			return q.send(pub, 2, job)
		}
		first := publishWithoutAnswer("first")
		q.Split([]*simulation.Node{a}, []*simulation.Node{b})
		q.Net.Restore(a.Name, "client")
		q.awaitAnswers(first)
		time.Sleep(10 * time.Second) // a now writes without its copy
		publishWithoutAnswer("once")
		a.Kill()
		pub.Drop()
		q.Heal()
		q.Await("the recovery", func() error { return b.GiveUp(a.FullName()) })
		time.Sleep(5 * time.Second)
		q.rejoin(a, b)
		awaitCopies(q.Cluster)
		mustResume(q.Cluster, pub, a)
		w := q.join(q.newWorker("w", true, 0), a)
		time.Sleep(10 * time.Second)
		if got := slices.Sorted(slices.Values(payloads(w))); !slices.Equal(got, []string{"first", "once"}) {
			q.T.Errorf("the worker has got %v\n%s", got, q.History.About(60, "pub", "once"))
		}
	})
}

// Only the copy has the message and its identifier, because the node's own write has failed. The node has answered nothing since
// then, so its next process has to wait for the holder, as after any crash in step.
func TestResentPublishIsKnownAfterAFailedWriteAndACut(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		home, holder := c.Nodes[0], c.Nodes[1]
		awaitCopies(c)
		declareJobs(c)
		pub := connect(c, "pub", 4, true, home)
		time.Sleep(2 * time.Second)
		home.FailStore(0, 100)
		pub.Publish("jobs", "once", 2, false)
		time.Sleep(50 * time.Millisecond)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		time.Sleep(10 * time.Second)
		home.Kill()
		home.FailStore(0, 0)
		startNode(c, home)
		time.Sleep(5 * time.Second)
		expectRefusal(c, home)

		c.Heal()
		awaitCopies(c)
		worker := newWorker(c, "worker", true, holder)
		mustResume(c, pub, home)
		publish(c, pub, "jobs", "next", 2, false)
		expectOnly(c, worker, "once", "next")
	})
}

// returnLinkWithoutLeader ends a cut. The election is so slow that neither node learns for a while which clients the other one has accepted.
func (q *workQueue) returnLinkWithoutLeader(a, b *simulation.Node) {
	for _, n := range q.Nodes {
		n.SlowDownMetadata(8 * time.Second)
	}
	q.Net.Restore(a.Name, b.Name)
	q.Net.Restore(b.Name, a.Name)
	time.Sleep(3 * time.Second)
}

func TestResentPublishIsKnownBeforeThePairHasALeaderAgain(t *testing.T) {
	t.Parallel()
	for name, resend := range map[string]func(q *workQueue, a, b *simulation.Node, pub *simulation.Client){
		"the first attempt has no answer": func(q *workQueue, a, b *simulation.Node, pub *simulation.Client) {
			q.returnLinkWithoutLeader(a, b)
			q.Net.Partition(b.Name, "client")
			pub.Publish("jobs", "once", 2, false)
			time.Sleep(100 * time.Millisecond)
			_, err := pub.TakeOver(a)
			q.must(err)
		},
		"the first attempt arrives last": func(q *workQueue, a, b *simulation.Node, pub *simulation.Client) {
			q.Net.Partition("client", b.Name)
			pub.Publish("jobs", "once", 2, false)
			_, err := pub.TakeOver(a)
			q.must(err)
			q.returnLinkWithoutLeader(a, b)
			q.Net.Restore("client", b.Name)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				pub, sub := connect(q.Cluster, "pub", 5, true, a), connect(q.Cluster, "sub", 5, true, a)
				subscribe(q.Cluster, sub, "jobs", 2)
				q.Split(q.Nodes[:1], q.Nodes[1:])
				time.Sleep(10 * time.Second)
				reconnectAll(q.Cluster, b, pub)
				resend(q, a, b, pub)
				time.Sleep(3 * time.Second)
				q.Heal()
				a.SlowDownMetadata(0)
				b.SlowDownMetadata(0)
				q.AwaitSettled()
				reconnectAll(q.Cluster, a, pub, sub)
				q.expectEachOnce([]string{"once"}, q.join(q.newWorker("w", true, 0), a))
				q.expectEachOnce([]string{"once"}, sub)
			})
		})
	}
}
