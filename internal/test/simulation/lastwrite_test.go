package simulation_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// This file has nodes that start first, with a store whose last state differs from what their partner has continued from.

// finishElsewhereAndReturn lets a worker finish its jobs on b after a has failed. Then b fails too, and a is the first to start.
// It restarts some times before b is back. Each job must arrive once, although a has outdated versions of them.
func (q *workQueue) finishElsewhereAndReturn(a, b *simulation.Node, w *simulation.Client, jobs []string, restarts int) {
	q.T.Helper()
	time.Sleep(5 * time.Second)
	q.join(w, b)
	time.Sleep(10 * time.Second)
	b.Kill()
	q.startAndWait(a)
	for range restarts {
		a.Kill()
		q.startAndWait(a)
	}
	other := q.newWorker("other", true, 0)
	hasMajority := len(q.Nodes) > 2
	if !hasMajority {
		expectRefusal(q.Cluster, a)
		q.startAndWait(b)
		q.AwaitSettled()
	}
	q.join(other, a)
	time.Sleep(5 * time.Second)
	q.join(w, a)
	if time.Sleep(5 * time.Second); hasMajority {
		q.startAndWait(b)
	}
	if got := slices.Sorted(slices.Values(append(payloads(w), payloads(other)...))); !slices.Equal(got, jobs) {
		q.T.Errorf("the workers have got %v\n%s", got, q.History.About(60))
	}
}

// expectRefusal checks that a node serves no client, because it waits for the holder of its second copy.
func expectRefusal(c *simulation.Cluster, n *simulation.Node) {
	c.T.Helper()
	if _, err := c.Client("early", 5, false).Connect(n); !errors.As(err, new(*simulation.RefusedError)) {
		c.T.Fatalf("%s has not refused a client: %v\n%s", n.Name, err, c.History.About(40))
	}
}

// expectEnded checks that all jobs count as accepted and as ended.
func (q *workQueue) expectEnded(jobs int) {
	q.T.Helper()
	f, accepted := q.sumFigures()
	if ended := f.completed + f.dead; accepted != jobs || ended != jobs { // a crash can turn a finished job into an unconfirmed dead letter
		q.T.Errorf("%d jobs count as accepted and %d as ended, want %d", accepted, ended, jobs)
	}
}

// The worker's queue has jobs that are sent, and others that are not.
func TestOutdatedQueueRepeatsAndCountsNoJob(t *testing.T) {
	eachPair(t, func(q *workQueue, a, b *simulation.Node) {
		jobs, w := numbered("job", 40), q.newWorker("w", true, 20*time.Millisecond)
		q.produce(a, 2, jobs...)
		q.join(w, a)
		time.Sleep(300 * time.Millisecond)
		q.Net.Partition("client", a.Name)
		time.Sleep(500 * time.Millisecond)
		a.Kill()
		q.Net.Heal()
		q.finishElsewhereAndReturn(a, b, w, jobs, 0)
		q.expectEnded(len(jobs))
	})
}

// eachLastDispatch runs a test in which crash has the paused group of a hand out its first job, and ends a with that write on one disk.
func eachLastDispatch(t *testing.T, crash func(q *workQueue, a, b *simulation.Node)) {
	t.Parallel()
	for i := range 4 {
		home, restarts := i%2, i/2
		t.Run(fmt.Sprintf("worker on n%d,restarts=%d", home+1, restarts), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{Paused: true})
				jobs, w := numbered("job", 3), q.join(q.newWorker("w", true, 0), q.Nodes[home])
				q.produce(a, 2, jobs...)
				mover := connect(q.Cluster, "mover", 5, true, a)
				subscribe(q.Cluster, mover, "$share/other/jobs", 2)
				time.Sleep(3 * time.Second)
				crash(q, a, b)
				reconnectAll(q.Cluster, b, mover) // b takes over, even if a is only silent
				q.finishElsewhereAndReturn(a, b, w, jobs, restarts)
				q.expectEnded(len(jobs))
			})
		})
	}
}

// crashBeforeOwnWrite resumes the group, and ends a before its own disk has the write.
func crashBeforeOwnWrite(q *workQueue, a, _ *simulation.Node) {
	before, release := a.Backup(), a.HangDisk("messages")
	q.declare(groupRules{})
	time.Sleep(300 * time.Millisecond)
	time.AfterFunc(time.Millisecond, release)
	a.Kill()
	q.must(a.RestoreMessages(before))
}

func TestDispatchThatOnlyTheCopyHasIsNotRepeated(t *testing.T) {
	eachLastDispatch(t, crashBeforeOwnWrite)
}

// The power fails while the write is on its way to the partner.
func TestDispatchThatOnlyTheStoreHasIsNotRepeated(t *testing.T) {
	eachLastDispatch(t, func(q *workQueue, a, b *simulation.Node) {
		go q.declare(groupRules{})
		q.cutPowerDuringWrite(a, b, func(r groupinfo.Report) bool { return r.InFlight > 0 })
	})
}

// The power fails at many moments of a drain, some of which leave half of a commit on the disk.
func TestPowerCutDuringADrainRepeatsNoJob(t *testing.T) {
	t.Parallel()
	for i := range 12 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{Policy: "by_topic", Window: 4})
				jobs, w := numbered("job", 60), q.newWorker("w", true, time.Millisecond)
				q.produce(a, 2, jobs...)
				q.Net.SetRoundTrip(10 * time.Millisecond)
				time.Sleep(2 * time.Second)
				q.join(w, a)
				time.Sleep(time.Duration(196+4*i) * time.Millisecond)
				a.PowerOff()
				q.finishElsewhereAndReturn(a, b, w, jobs, 0)
			})
		})
	}
}

// The last write moves a job whose retry is due to the waiting ones.
func TestRetryThatOnlyTheStoreHasIsNotRepeated(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{RetriesRejected: true, RetryDelay: 5 * time.Second})
		picky, w := q.newWorker("picky", false, 0), q.join(q.newWorker("w", true, 0), a)
		w.Disconnect()
		picky.Rejects = "job"
		q.join(picky, a)
		q.produce(a, 2, "job")
		time.Sleep(time.Second)
		picky.End()
		q.cutPowerDuringWrite(a, b, func(r groupinfo.Report) bool { return r.Waiting > 0 })
		q.finishElsewhereAndReturn(a, b, w, []string{"job"}, 0)
		q.expectEnded(1)
	})
}

// cutPowerDuringWrite ends a after the write with which its report of the group begins to match. That write never reaches b.
func (q *workQueue) cutPowerDuringWrite(a, b *simulation.Node, matches func(groupinfo.Report) bool) {
	q.Net.SetRoundTrip(100 * time.Millisecond)
	for !slices.ContainsFunc(a.Parts().Groups.Reports(), matches) {
		time.Sleep(time.Millisecond)
	}
	q.Net.Partition(a.Name, b.Name)
	time.Sleep(10 * time.Millisecond)
	a.PowerOff()
	q.Heal()
	q.Net.SetRoundTrip(0)
}

// The last write has accepted a job, which its publisher then sends to the partner. All that the node knows of that partner is in messages/.
func TestLastWriteIsComparedAfterTheMetadataIsLost(t *testing.T) {
	t.Parallel()
	for name, rebuild := range map[string]func(q *workQueue, a, b *simulation.Node){
		"on one node": func(q *workQueue, a, b *simulation.Node) {
			q.must(b.GiveUp(a.FullName()))
			time.Sleep(time.Minute) // b deletes the second copy
			q.must(a.WipeMetadata())
			q.startAndWait(a)
			q.must(a.Join(b))
		},
		"on both nodes": func(q *workQueue, a, b *simulation.Node) {
			b.Stop()
			q.must(errors.Join(a.WipeMetadata(), b.WipeMetadata()))
			q.startAndWait(a)
			expectRefusal(q.Cluster, a)
			expectWaits(q.Cluster, a, "held_work 1 n2 releasable")
			q.startAndWait(b)
			q.Await("the join", func() error { return a.Join(b) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				producer := connect(q.Cluster, "producer", 5, true, a)
				time.Sleep(2 * time.Second)
				sent := q.send(producer, 2, "job")
				q.cutPowerDuringWrite(a, b, func(r groupinfo.Report) bool { return r.Waiting > 0 })
				reconnectAll(q.Cluster, b, producer)
				q.awaitAnswers(sent)
				w := q.newWorker("w", true, 0)
				releaseHeld(q.Cluster, b)
				expectOnly(q.Cluster, q.join(w, b), "job")
				rebuild(q, a, b)
				q.AwaitSettled()
				expectOnly(q.Cluster, q.join(w, a), "job")
			})
		})
	}
}
