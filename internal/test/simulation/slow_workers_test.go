package simulation_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// withGroup returns another group in the same cluster.
func (q *workQueue) withGroup(name, filter string) *workQueue {
	return &workQueue{Cluster: q.Cluster, key: groupinfo.Key{Name: name, Filter: filter}}
}

func TestSlowJobsAreSpreadOverIdleWorkers(t *testing.T) {
	eachKindOfWorker(t, func(q *workQueue, qos byte, isDurable bool) {
		q.declare(groupRules{})
		var workers []*simulation.Client
		for i := range 8 {
			workers = append(workers, q.join(q.newWorker(fmt.Sprint("w", i), isDurable, 2*time.Second), q.Nodes[min(i, 1)]))
		}
		q.produce(q.Nodes[0], qos, numbered("j", 32)...)
		time.Sleep(8500 * time.Millisecond)
		for _, w := range workers {
			if len(w.Done()) != 4 {
				q.T.Errorf("%s has done %v", w.ID, w.Done())
			}
		}
	})
}

func TestLongJobIsNotSentAgain(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		w := q.Client("w", 4, true)
		w.Work = time.Minute
		q.join(w, a)
		q.produce(a, 1, "long")
		time.Sleep(2 * time.Minute)
		expect(q.Cluster, w, "long")
	}, "retry_interval", "5")
}

func TestAckTimeoutIgnoresTheJobsOfAnotherGroup(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		slow := q.withGroup("slow", "slow")
		slow.declare(groupRules{Window: 8})
		q.declare(groupRules{AckTimeout: 8 * time.Second, DeliveryLimit: 1})
		w := q.join(q.newWorker("w", true, 5*time.Second), a)
		subscribe(q.Cluster, w, slow.key.Subscription(), 1)
		publishAll(q.Cluster, connect(q.Cluster, "pub", 5, false, a), "slow", numbered("s", 8))
		q.produce(a, 1, "quick")
		q.expectFigures(groupFigures{completed: 1})
	})
}

func TestHungWorkerLosesItsQoS2Job(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{AckTimeout: 2 * time.Second})
		q.join(q.newWorker("hung", true, -1), b)
		q.produce(a, 2, "first", "second")
		q.expectFigures(groupFigures{waiting: 1, dead: 1, letters: 1})
		q.expectDead("ack_timeout")
	})
}

func TestOperatorReleasesTheJobsOfAWorker(t *testing.T) {
	eachKindOfWorker(t, func(q *workQueue, qos byte, isDurable bool) {
		a, b := q.Nodes[0], q.Nodes[1]
		q.declare(groupRules{Window: 3})
		hung := q.join(q.newWorker("hung", isDurable, -1), b)
		q.produce(a, qos, numbered("j", 5)...)
		q.expectFigures(groupFigures{waiting: 2, inFlight: 3})
		wantDead := 3 * int(qos-1)
		for _, isDryRun := range []bool{true, false} {
			returned, dead, err := b.Parts().Groups.ReleaseJobs(q.T.Context(), q.key, "hung", time.Time{}, isDryRun)
			if time.Sleep(time.Second); returned != 3-wantDead || dead != wantDead || err != nil || (hung.Connected() != nil) != isDryRun {
				q.T.Fatalf("dry run %v: %d returned, %d dead, connected to %v: %v", isDryRun, returned, dead, hung.Connected(), err)
			}
		}
		q.expectFigures(groupFigures{waiting: 5 - wantDead, dead: wantDead, letters: wantDead})
	})
}

func TestOfflineWorkerKeepsNoQoS1Job(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{Window: 10})
		w := q.join(q.newWorker("w", true, -1), b)
		q.produce(a, 1, numbered("j", 20)...)
		q.expectFigures(groupFigures{waiting: 10, inFlight: 10})
		w.Drop()
		q.expectFigures(groupFigures{waiting: 20})
	})
}

func TestFullNextStageStopsTheWorker(t *testing.T) {
	t.Parallel()
	for _, version := range []byte{4, 5} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
				next := q.withGroup("next", "results")
				next.declare(groupRules{MaxMessages: 1})
				q.declare(groupRules{AckTimeout: 30 * time.Second, Window: 2})
				w := q.Client("w", version, false)
				w.AckOnly = -1
				q.join(w, a)
				q.produce(a, 2, "first")
				results := []*simulation.Sending{w.Publish("results", "1", 2, false), w.Publish("results", "2", 2, false)}
				time.Sleep(time.Second)
				q.produce(a, 2, "second")
				time.Sleep(time.Minute)
				if expect(q.Cluster, w, "first"); w.Connected() == nil {
					q.T.Fatal("the worker was disconnected")
				}
				next.join(next.newWorker("later", true, 0), a)
				if q.awaitAnswers(results) > 0 {
					q.T.Error("a result was refused")
				}
				expect(q.Cluster, w, "first", "second")
			})
		})
	}
}

func TestRejectedBacklogIsKept(t *testing.T) {
	t.Parallel()
	for setting, value := range map[string]string{"max_dead_letters": "20", "max_dead_letter_bytes": "20KB"} {
		t.Run(setting, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
				q.declare(groupRules{Window: 1, MaxMessages: 60})
				w := q.newWorker("picky", true, 0)
				w.Rejects = strings.Repeat("x", 860)
				q.join(w, a)
				for range 80 {
					q.produce(a, 2, w.Rejects)
				}
				q.expectFigures(groupFigures{waiting: 60, dead: 20, letters: 20})
				if !a.Parts().Groups.Reports()[0].HasNoRoomForDead {
					q.T.Error("the report does not say why the group has stopped")
				}
				w.End()
				q.join(q.newWorker("repaired", true, 200*time.Millisecond), a)
				q.expectChanged(20)(q.replay(a, ""))
				q.expectFigures(groupFigures{completed: 80, dead: 20})
			}, setting, value)
		})
	}
}

func TestReplaySelectsAndKeepsExpiredDeadLetters(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		q.declare(groupRules{})
		q.reject(a, 1, 2)
		middle := time.Now()
		w := q.newWorker("picky", false, 0)
		w.Rejects = "bad"
		q.join(w, a)
		pub := connect(q.Cluster, "pub", 5, false, a)
		pub.Lifetime = 5
		q.awaitAnswers(q.send(pub, 1, "bad"))
		time.Sleep(10 * time.Second)
		w.End()
		for _, c := range []struct {
			groupinfo.Selection
			want groupinfo.Transfer
		}{
			{groupinfo.Selection{Reason: "operator"}, groupinfo.Transfer{}},
			{groupinfo.Selection{Topic: "other/#"}, groupinfo.Transfer{}},
			{groupinfo.Selection{Since: middle}, groupinfo.Transfer{Skipped: 1}},
			{groupinfo.Selection{Reason: "rejected", Topic: "+", Until: middle}, groupinfo.Transfer{Done: 2}},
		} {
			if got, err := a.Parts().Groups.ReplayDeadLetters(q.T.Context(), q.key, c.Selection); got != c.want || err != nil {
				q.T.Errorf("%+v: %+v, %v", c, got, err)
			}
		}
		q.expectFigures(groupFigures{waiting: 2, dead: 3, letters: 1})
	})
}

func TestOperatorMovesJobs(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		from := q.withGroup("old", "#")
		from.declare(groupRules{})
		q.produce(a, 2, numbered("j", 300)...)
		publish(q.Cluster, connect(q.Cluster, "pub", 5, false, a), "other", "stays", 1, false)
		move := func(want groupinfo.Transfer, wantErr error) {
			q.T.Helper()
			if got, err := a.Parts().Groups.Move(q.T.Context(), from.key, q.key, time.Time{}); got != want || !errors.Is(err, wantErr) {
				q.T.Fatalf("moved %+v: %v", got, err)
			}
		}
		move(groupinfo.Transfer{Left: 301}, groupinfo.ErrEnded)
		q.declare(groupRules{MaxMessages: 10})
		time.Sleep(time.Second)
		move(groupinfo.Transfer{Done: 10, Left: 291}, groupinfo.ErrFull)
		w := q.join(q.newWorker("w", true, 10*time.Millisecond), a)
		move(groupinfo.Transfer{Done: 290, Skipped: 1}, nil)
		expect(q.Cluster, w, numbered("j", 300)...)
		q.restart(a)
		from.expectFigures(groupFigures{waiting: 1, moved: 300})
		q.expectFigures(groupFigures{completed: 300})
	})
}

func TestNewJobDisplacesOnlyOne(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{MaxMessages: 10, Overflow: groupinfo.DropOld})
		q.produce(a, 2, numbered("a", 9)...)
		q.produce(b, 2, numbered("b", 9)...)
		b.Stop()
		q.expectFigures(groupFigures{waiting: 18})
		q.produce(a, 2, "fits")
		q.expectFigures(groupFigures{waiting: 19})
		startNode(q.Cluster, b)
		q.AwaitSettled()
		q.declare(groupRules{MaxMessages: 2, Overflow: groupinfo.DropOld})
		time.Sleep(time.Second)
		q.produce(a, 2, "displaces")
		q.expectFigures(groupFigures{waiting: 19, dropped: 1})
	})
}

// The results of its jobs would wait behind that PUBLISH, so other workers should get them.
func TestWorkerThatWaitsForRoomGetsNoJob(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		q.withGroup("next", "results").declare(groupRules{MaxMessages: 1})
		q.declare(groupRules{})
		w := q.Client("w", 4, false)
		w.Work = 400 * time.Millisecond
		q.join(w, a)
		w.Publish("results", "fits", 2, false)
		w.Publish("results", "waits", 2, false)
		time.Sleep(time.Second)
		q.produce(a, 2, numbered("j", 10)...)
		time.Sleep(time.Minute)
		if q.expectFigures(groupFigures{waiting: 10}); w.Connected() == nil {
			q.T.Error("the worker was disconnected")
		}
	})
}

// Both partitions see the same idle workers, and choose them at the same moment.
func TestSlowJobsOfTwoNodesLeaveNoWorkerIdle(t *testing.T) {
	t.Parallel()
	for _, qos := range []byte{1, 2} {
		t.Run(fmt.Sprint(qos), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{Policy: "random", Paused: true})
				for i := range 8 {
					q.join(q.newWorker(fmt.Sprint("w", i), true, 5*time.Second), q.Nodes[i%2])
				}
				q.produce(a, qos, numbered("a", 12)...)
				q.produce(b, qos, numbered("b", 12)...)
				q.declare(groupRules{Policy: "random"})
				time.Sleep(16 * time.Second)
				if f, _ := q.sumFigures(); f.completed != 24 {
					q.T.Errorf("after three rounds: %+v", f)
				}
			})
		})
	}
}
