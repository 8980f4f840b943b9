package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// This file has one rule for a pair: if only a silent node knows whether a job was done, the job waits for that node or for an operator.

// expectEachOnce checks that some workers together have got each job once.
func (q *workQueue) expectEachOnce(jobs []string, workers ...*simulation.Client) {
	q.T.Helper()
	time.Sleep(time.Minute)
	var got []string
	for _, w := range workers {
		got = append(got, payloads(w)...)
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(jobs))) {
		q.T.Fatalf("the workers have got %v, want %v\n%s", got, jobs, q.History.About(60))
	}
}

func TestCutRepeatsNoJobWhenWorkersChangeSides(t *testing.T) {
	t.Parallel()
	for _, isDurable := range []bool{false, true} {
		t.Run(fmt.Sprint("durable=", isDurable), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				old := numbered("old", 200)
				stays, moves := q.newWorker("stays", isDurable, 50*time.Millisecond), q.newWorker("moves", true, 50*time.Millisecond)
				stays.Window, moves.Window = 5, 5
				q.produce(a, 2, old...)
				q.join(stays, a)
				q.join(moves, a)
				time.Sleep(time.Second)
				q.Split(q.Nodes[:1], q.Nodes[1:])
				time.Sleep(time.Second)
				q.join(moves, b)
				q.produce(b, 2, "new")
				time.Sleep(time.Hour)
				if !slices.Contains(payloads(moves), "new") {
					q.T.Error("the new job has waited for the other side")
				}
				q.Heal()
				q.AwaitSettled()
				q.expectEachOnce(append(old, "new"), stays, moves)
			})
		})
	}
}

func TestBacklogOfASilentNodeWaitsForAnOperator(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		q.produce(a, 2, "1", "2")
		q.produce(a, 1, "may repeat")
		a.PowerOff()
		w := q.join(q.newWorker("w", true, 0), b)
		time.Sleep(time.Hour)
		q.expectEachOnce([]string{"may repeat"}, w)
		expectWaits(q.Cluster, b, "takeover 2 n1 releasable")
		if n := metric(q.Cluster, "cluster_stranded_jobs"); n != 2 {
			q.T.Errorf("cluster_stranded_jobs is %d, want 2", n)
		}
		releaseHeld(q.Cluster, b)
		q.expectEachOnce([]string{"1", "2", "may repeat"}, w)
		q.startAndWait(a)
		q.expectEachOnce([]string{"1", "2", "may repeat"}, w)
		q.expectFigures(groupFigures{completed: 3})
	})
}

func TestReleaseRightAfterAPowerFailureWaitsForTheOutage(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		q.produce(a, 2, "job")
		a.PowerOff()
		releaseHeld(q.Cluster, b)
		q.expectWork(b, "job")
	})
}

func TestReleaseOutlastsARestartButNotTheOutage(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*simulation.Node){"stop": (*simulation.Node).Stop, "power failure": (*simulation.Node).PowerOff} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				q.produce(a, 2, "released")
				a.PowerOff()
				time.Sleep(10 * time.Second)
				releaseHeld(q.Cluster, b)
				end(b)
				q.startAndWait(b)
				q.expectWork(b, "released")

				q.startAndWait(a)
				q.produce(a, 2, "held")
				a.PowerOff()
				time.Sleep(10 * time.Second)
				end(b)
				q.startAndWait(b)
				q.expectWork(b)
			})
		})
	}
}

// The publisher has no answer for two jobs, of which only the first has reached its node.
func TestResentJobsWaitForTheOtherSideOfACut(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restarts), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				near, far := q.join(q.newWorker("near", true, 0), a), q.join(q.newWorker("far", true, 0), b)
				producer := connect(q.Cluster, "producer", 5, true, a)
				q.Split(q.Nodes[:1], q.Nodes[1:])
				time.Sleep(10 * time.Second)
				q.Net.Partition(a.Name, "client")
				sent := q.send(producer, 2, "arrived")
				time.Sleep(time.Second)
				producer.Drop()
				q.Net.Restore(a.Name, "client")
				sent = append(sent, q.send(producer, 2, "lost")...)
				reconnectAll(q.Cluster, b, producer)
				q.awaitAnswers(append(sent, q.send(producer, 2, "new")...))
				if restarts {
					b.Kill()
					q.startAndWait(b)
					q.join(far, b)
				}
				if time.Sleep(time.Hour); slices.Contains(payloads(far), "arrived") || !slices.Contains(payloads(far), "new") {
					q.T.Fatalf("the worker on the new side has got %v", payloads(far))
				}
				q.Heal()
				q.AwaitSettled()
				time.Sleep(10 * time.Second)
				q.expectEachOnce([]string{"arrived", "lost", "new"}, q.join(near, a), q.join(far, b))
				q.expectFigures(groupFigures{completed: 3})
			})
		})
	}
}

// The node has stopped in order, so it serves when it starts alone. Its partner may have done its jobs meanwhile.
func TestDefaultTimerReleasesOnlyHeldJobsOfQoS1(t *testing.T) {
	t.Parallel()
	for qos, want := range map[byte][]string{1: {"job"}, 2: nil} {
		t.Run(fmt.Sprint("qos=", qos), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				q.produce(a, qos, "job")
				a.Stop()
				b.PowerOff()
				q.startAndWait(a)
				q.expectWork(a)
				time.Sleep(11 * time.Minute)
				q.expectWork(a, want...)
			})
		})
	}
}

// The holder has the dispatch of a job, which its node has not offered because no confirmation came. That node may still take the job back.
func TestCopyOfASilentNodeOffersNoJob(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(q *workQueue, a, b *simulation.Node){
		"the cut ends": func(q *workQueue, _, _ *simulation.Node) { q.Heal() },
		"an operator releases it": func(q *workQueue, a, b *simulation.Node) {
			b.PowerOff()
			releaseHeld(q.Cluster, a)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				w, mover := q.join(q.newWorker("w", true, 0), a), connect(q.Cluster, "mover", 5, true, b)
				subscribe(q.Cluster, mover, "other", 2)
				producer := connect(q.Cluster, "durable producer", 5, true, b)
				time.Sleep(time.Second)
				q.Net.Partition(a.Name, b.Name)
				q.send(producer, 2, "once")
				time.Sleep(100 * time.Millisecond)
				q.Split(q.Nodes[:1], q.Nodes[1:])
				reconnectAll(q.Cluster, a, mover) // a opens the copy
				q.expectEachOnce(nil, w)
				end(q, a, b)
				q.expectEachOnce([]string{"once"}, w)
			})
		})
	}
}
