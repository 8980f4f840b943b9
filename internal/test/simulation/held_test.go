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

// eachPair runs a test with a declared group, on the plain pair and on the pair with a witness.
func eachPair(t *testing.T, test func(q *workQueue, a, b *simulation.Node)) {
	t.Parallel()
	for _, hasWitness := range []bool{false, true} {
		t.Run(fmt.Sprint("witness=", hasWitness), func(t *testing.T) { runPair(t, hasWitness, test) })
	}
}

func runPair(t *testing.T, hasWitness bool, test func(q *workQueue, a, b *simulation.Node)) {
	o := pairWith()
	if hasWitness {
		o.Nodes, o.HasWitness = 3, true
	}
	bubble(t, o, func(c *simulation.Cluster) {
		time.Sleep(3 * time.Second) // for the second copies
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		q.declare(groupRules{})
		test(q, c.Nodes[0], c.Nodes[1])
	})
}

// expectWork starts a new worker, and checks all that it gets.
func (q *workQueue) expectWork(n *simulation.Node, want ...string) {
	q.T.Helper()
	time.Sleep(10 * time.Second)
	w := q.join(q.newWorker("worker", false, 0), n)
	time.Sleep(10 * time.Second)
	w.Disconnect()
	time.Sleep(time.Second)
	if got := w.Done(); !slices.Equal(got, want) {
		q.T.Fatalf("the worker on %s has done %v, want %v\n%s", n.Name, got, want, q.History.About(40))
	}
}

func (q *workQueue) startAndWait(n *simulation.Node) {
	startNode(q.Cluster, n)
	time.Sleep(10 * time.Second)
}

// runWithWitness is eachPair for tests in which a node serves after a crash while its partner is off, which needs a majority.
func runWithWitness(t *testing.T, test func(q *workQueue, a, b *simulation.Node)) {
	t.Parallel()
	runPair(t, true, test)
}

// cutPowerInTurn lets b deliver the backlog of a before it fails too, and then starts a.
func (q *workQueue) cutPowerInTurn(a, b *simulation.Node, backlog ...string) {
	q.produce(a, 2, backlog...)
	a.Kill()
	q.expectWork(b, backlog...)
	b.PowerOff()
	q.startAndWait(a)
}

func TestNodeThatDiedFirstHoldsOnlyItsOldJobs(t *testing.T) {
	runWithWitness(t, func(q *workQueue, a, b *simulation.Node) {
		q.cutPowerInTurn(a, b, "old")
		q.produce(a, 2, "new")
		q.expectWork(a, "new")

		q.produce(a, 2, "before the next start")
		a.PowerOff()
		q.startAndWait(a)
		q.expectWork(a, "before the next start")

		q.startAndWait(b)
		q.expectWork(a)
		q.expectFigures(groupFigures{completed: 3})
	})
}

func TestOperatorReleasesHeldJobs(t *testing.T) {
	eachPair(t, func(q *workQueue, a, b *simulation.Node) {
		q.cutPowerInTurn(a, b, "old")
		release := func(isDryRun, wantsChange bool) {
			conn, err := a.DialAdmin(q.T.Context())
			q.must(err)
			resp, err := pb.NewMaintenanceServiceClient(conn).ReleaseHeldWork(q.T.Context(), &pb.ReleaseHeldWorkRequest{DryRun: isDryRun})
			if q.must(err); resp.GetChanged() != wantsChange {
				q.T.Fatalf("the result is %v", resp)
			}
		}
		release(true, true)
		if len(q.Nodes) == 2 {
			expectRefusal(q.Cluster, a)
		} else {
			q.expectWork(a)
		}
		release(false, true)
		release(false, false)
		time.Sleep(2 * time.Second)
		a.Kill()
		q.startAndWait(a)
		q.expectWork(a, "old")
	})
}

func TestRestartedSurvivorHoldsNothing(t *testing.T) {
	eachPair(t, func(q *workQueue, a, b *simulation.Node) {
		q.produce(a, 2, "on both disks")
		b.Kill()
		time.Sleep(10 * time.Second)
		q.produce(a, 2, "on one disk")
		for _, end := range []func(){a.Stop, a.PowerOff} {
			end()
			q.startAndWait(a)
		}
		q.expectWork(a, "on both disks", "on one disk")
	})
}

// Only a majority can know that the holder has died before it could take over.
func TestJobsOfAnUnusedCopyWaitOnlyWithoutAMajority(t *testing.T) {
	eachPair(t, func(q *workQueue, a, b *simulation.Node) {
		q.produce(a, 2, "job")
		a.PowerOff()
		b.PowerOff()
		q.startAndWait(a)
		if len(q.Nodes) == 2 {
			time.Sleep(time.Hour)
			expectRefusal(q.Cluster, a)
			releaseHeld(q.Cluster, a)
		}
		q.expectWork(a, "job")
	})
}

func TestReturningNodeDoesNotRepeatTheJobsOfItsSink(t *testing.T) {
	eachPair(t, func(q *workQueue, a, b *simulation.Node) {
		q.produce(b, 2, numbered("j", 5)...)
		q.expectJobs(q.joinBuiltIn(b, 10), 5)
		sink := q.joinBuiltIn(a, 10)
		b.Kill()
		time.Sleep(10 * time.Second)
		sink.Complete(q.expectJobs(sink, 5)...)
		time.Sleep(2 * time.Second)

		a.Kill() // its next process takes the copy over again
		q.startAndWait(a)
		sink = q.joinBuiltIn(a, 10)
		q.expectJobs(sink, 0)

		q.startAndWait(b)
		q.expectJobs(sink, 0)
		q.expectFigures(groupFigures{completed: 5})
	})
}

// The second copy has the end of the job, but its dispatcher never hears of it.
func TestJobThatEndsAsItsNodeFailsCountsOnce(t *testing.T) {
	eachPair(t, func(q *workQueue, a, b *simulation.Node) {
		q.produce(a, 2, "job")
		failing := q.joinBuiltIn(b, 10)
		jobs := q.expectJobs(failing, 1)
		sink := q.joinBuiltIn(a, 10)
		release := b.HangDisk("messages")
		failing.Complete(jobs...)
		time.Sleep(100 * time.Millisecond)
		time.AfterFunc(time.Millisecond, release)
		b.Kill()
		time.Sleep(10 * time.Second)
		q.expectJobs(sink, 0)
		q.startAndWait(b)
		q.expectFigures(groupFigures{completed: 1})
	})
}

// The node is back before anybody takes over. If it lacked the deletion, the job would become a dead letter.
func TestReturningNodeFetchesItsLastDeletions(t *testing.T) {
	eachPair(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{BuriesUnconfirmed: true})
		w := q.join(q.newWorker("w", true, time.Millisecond), b)
		producer := connect(q.Cluster, "producer", 5, true, a)
		for i := range 4 { // a power cut loses a random part of the unsynced writes
			time.Sleep(3 * time.Second)
			q.send(producer, 2, fmt.Sprint(i))
			time.Sleep(200 * time.Millisecond)
			b.PowerOff()
			w.Drop()
			w.Forget()
			q.startAndWait(b)
			q.join(w, b)
			q.expectFigures(groupFigures{completed: i + 1})
		}
	})
}

// The worker has the job when its node fails, finishes it on the other node, and then returns to the first one.
func TestJobInFlightCountsOnceAfterAPowerCut(t *testing.T) {
	t.Parallel()
	for _, qos := range []byte{1, 2} {
		t.Run(fmt.Sprint("qos=", qos), func(t *testing.T) {
			eachPair(t, func(q *workQueue, a, b *simulation.Node) {
				w := q.newWorker("w", true, 2*time.Second)
				w.DeliversAtRelease = true
				q.join(w, a)
				q.produce(a, qos, "job")
				time.Sleep(time.Second)
				a.Kill()
				time.Sleep(5 * time.Second)
				q.join(w, b)
				time.Sleep(10 * time.Second)
				b.Kill()
				q.startAndWait(a)
				before := len(w.Got())
				if len(q.Nodes) == 2 {
					q.startAndWait(b)
					q.AwaitSettled()
				}
				q.join(w, a)
				if time.Sleep(10 * time.Second); !b.Running() {
					q.startAndWait(b)
				}
				q.expectFigures(groupFigures{completed: 1})
				if len(w.Got()) > before {
					q.T.Error("the finished job was sent again")
				}
			})
		})
	}
}

func TestCrashAfterAReplacedDiskResetsNoSession(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		w := q.join(q.newWorker("w", true, 0), b)
		b.Kill()
		time.Sleep(5 * time.Second)
		q.join(w, a)
		q.must(a.GiveUp(b.FullName()))
		b.Wipe()
		startNode(q.Cluster, b)
		q.must(b.Join(a))
		awaitCopies(q.Cluster)
		a.Kill()
		time.Sleep(5 * time.Second)
		if isPresent, err := w.Connect(b); !isPresent || err != nil {
			q.T.Errorf("session present = %t, %v", isPresent, err)
		}
	})
}

// The third node gets the second copy after a while, but cannot know what the former holder has handed out.
func TestNewHolderDoesNotReleaseHeldJobs(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: map[string]string{"message_store.new_copy_after": "20s"}}, func(c *simulation.Cluster) {
		awaitCopies(c)
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		q.declare(groupRules{})
		a := c.Nodes[0]
		b, third := holderOf(c, a)
		q.cutPowerInTurn(a, b, "old")
		time.Sleep(30 * time.Second)
		if findCurrentHolder(a) != third.Parts().Node {
			t.Fatal("the holder has not changed")
		}
		q.expectWork(a)

		a.Stop()
		q.startAndWait(a)
		q.expectWork(a)

		q.startAndWait(b)
		q.expectWork(a)
		q.expectFigures(groupFigures{completed: 1})
	})
}

// The holder delivers a message that only the copy has, and then fails too. The node is the first to start.
func TestMessageThatOnlyTheCopyHadArrivesOnce(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		home, holder := c.Nodes[0], c.Nodes[1]
		subscriber, publisher := connect(c, "subscriber", 5, true, home), connect(c, "publisher", 5, true, home)
		subscribe(c, subscriber, "news", 2)
		awaitCopies(c)
		resumeAt := func(n *simulation.Node) {
			time.Sleep(5 * time.Second)
			c.Await("the subscriber is back", func() error { _, err := subscriber.Connect(n); return err })
			time.Sleep(5 * time.Second)
		}
		time.Sleep(2 * time.Second)

		before := home.Backup()
		release := home.HangDisk("messages")
		publisher.Publish("news", "in the copy", 2, false)
		time.Sleep(50 * time.Millisecond)
		time.AfterFunc(time.Millisecond, release)
		home.Kill()
		home.Restore(before)
		resumeAt(holder)
		holder.Kill()

		startNode(c, home)
		startNode(c, holder)
		c.AwaitSettled()
		resumeAt(home)
		expect(c, subscriber, "in the copy")
	})
}

// The node starts behind a cut, and reaches only the dispatcher of a job that has ended with its clean member. The dispatcher later
// reads from the second copy that the job is not settled.
func TestStartingNodeSettlesNoJob(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		q.declare(groupRules{})
		leader, followers := splitRoles(c)
		home, dispatcher := followers[0], followers[1]
		if holder, _ := holderOf(c, home); holder != leader {
			home, dispatcher = dispatcher, home
		}
		q.join(q.newWorker("w", false, -1), home)
		q.produce(dispatcher, 2, "job")
		q.expectFigures(groupFigures{inFlight: 1})
		home.Kill()
		c.Split([]*simulation.Node{home}, []*simulation.Node{leader})
		time.AfterFunc(500*time.Millisecond, func() { c.Split([]*simulation.Node{home}, []*simulation.Node{dispatcher}) })
		q.startAndWait(home)
		c.Heal()
		time.Sleep(30 * time.Second)
		q.expectFigures(groupFigures{dead: 1, letters: 1})
	})
}

// Only the disk of the member's node shows that the job is finished, and that node is the last to start.
func TestDispatcherThatStartsFirstWaitsForTheNodeOfItsSink(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		q.declare(groupRules{})
		home := c.Nodes[0]
		dispatcher, third := holderOf(c, home)
		q.produce(dispatcher, 2, "job")
		sink := q.joinBuiltIn(home, 10)
		jobs := q.expectJobs(sink, 1)
		dispatcher.Kill()
		time.Sleep(2 * time.Second)
		sink.Complete(jobs...)
		time.Sleep(500 * time.Millisecond)
		third.Kill()
		home.Kill()

		startNode(c, third)
		q.startAndWait(dispatcher)
		q.expectJobs(q.joinBuiltIn(dispatcher, 10), 0)
		q.startAndWait(home)
		q.expectFigures(groupFigures{completed: 1})
	})
}
