package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// These tests check that a pair with default limits drops no acknowledged message.

// largeJobs returns payloads of one megabyte, of which a clean session has room for 64.
func largeJobs(count int) []string { return numbered(simulation.FramePrefix, count) }

func (q *workQueue) subscribeClean(n *simulation.Node, work time.Duration) *simulation.Client {
	reader := q.newWorker("reader", false, work)
	reader.Window = 2
	_, err := reader.Connect(n)
	q.must(err)
	subscribe(q.Cluster, reader, "jobs", 1)
	return reader
}

func onEachNode(t *testing.T, test func(q *workQueue, ofPublisher, ofReader *simulation.Node)) {
	t.Parallel()
	for i := range 2 {
		t.Run(fmt.Sprint("node=", i), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) { test(q, a, q.Nodes[i]) })
		})
	}
}

// sendInTurn returns the time that the acknowledgements have taken.
func (q *workQueue) sendInTurn(pub *simulation.Client, jobs []string) time.Duration {
	began := time.Now()
	for _, job := range jobs {
		if q.awaitAnswers(q.send(pub, 1, job)) > 0 {
			q.T.Fatalf("%s was refused", job)
		}
	}
	return time.Since(began)
}

func TestHealthyCleanSubscriberGetsAWholeBurst(t *testing.T) {
	onEachNode(t, func(q *workQueue, a, b *simulation.Node) {
		reader, jobs := q.subscribeClean(b, 20*time.Millisecond), largeJobs(200)
		q.sendInTurn(connect(q.Cluster, "pub", 5, false, a), jobs)
		q.expectInOrder(reader, jobs...)
	})
}

func TestCleanSubscriberGetsWhatHasWaitedAtItsOwnPace(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		reader, pub, jobs := q.subscribeClean(b, 500*time.Millisecond), connect(q.Cluster, "pub", 5, false, a), largeJobs(170)
		q.Split(q.Nodes[:1], q.Nodes[1:])
		time.Sleep(10 * time.Second)
		q.sendInTurn(pub, jobs[:160])
		q.Heal()
		time.Sleep(15 * time.Second)
		if took := q.sendInTurn(pub, jobs[160:]); took > time.Second {
			q.T.Errorf("the publisher waited for %v", took)
		}
		time.Sleep(time.Minute)
		q.expectInOrder(reader, jobs...)
	})
}

func TestCleanSubscriberOfASilentNodeEndsWhenRoomIsShort(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		reader, pub := q.subscribeClean(b, 0), connect(q.Cluster, "pub", 5, false, a)
		other := connect(q.Cluster, "other", 5, false, b)
		subscribe(q.Cluster, other, "news", 1)
		q.Split(q.Nodes[:1], q.Nodes[1:])
		time.Sleep(10 * time.Second)
		q.sendInTurn(pub, largeJobs(10))
		q.awaitAnswers([]*simulation.Sending{pub.Publish("news", "kept", 1, false)})
		q.Heal()
		if expect(q.Cluster, other, "kept"); reader.Connected() != nil || len(reader.Got()) > 0 {
			q.T.Errorf("the subscriber is still connected, or got %d messages behind a gap", len(reader.Got()))
		}
	}, "cluster_spool_max_bytes", "4MB")
}

func TestCleanSubscriberThatFallsBehindIsDisconnected(t *testing.T) {
	t.Parallel()
	for _, work := range []time.Duration{time.Second, -1} {
		t.Run(fmt.Sprint(work), func(t *testing.T) {
			onEachNode(t, func(q *workQueue, a, b *simulation.Node) {
				reader := q.subscribeClean(b, work)
				if took := q.sendInTurn(connect(q.Cluster, "pub", 5, false, a), largeJobs(150)); took > 5*time.Second {
					q.T.Errorf("the publisher waited for %v", took)
				}
				time.Sleep(time.Second)
				if lost := q.Losses(); reader.Connected() != nil || lost[simulation.Lost{Client: "reader", Reason: "session_ended"}] < 60 {
					q.T.Errorf("the subscriber is still connected, or the losses are %v", lost)
				}
			})
		})
	}
}

func TestJobsOfAnEndedGroupBecomeDeadLetters(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		hung, jobs := q.join(q.newWorker("hung", false, -1), b), numbered("j", 20)
		q.awaitAnswers(q.send(connect(q.Cluster, "pub", 5, true, a), 1, jobs...))
		hung.Drop()
		time.Sleep(time.Hour) // longer than the counters stay
		letters := slices.Concat(q.listDead(a, ""), q.listDead(b, ""))
		if len(letters) != len(jobs) || letters[0].Reason != groupinfo.ReasonNoMember {
			q.T.Fatalf("%d of %d jobs are dead letters", len(letters), len(jobs))
		}
		w := q.join(q.newWorker("next", false, 0), b)
		for _, n := range q.Nodes {
			_, err := q.replay(n, "")
			q.must(err)
		}
		q.expectEachOnce(jobs, w)
	})
}

func TestDeadLettersOfAnEndedGroupExpire(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		hung := q.join(q.newWorker("hung", false, -1), a)
		q.produce(a, 1, numbered("j", 5)...)
		hung.Drop()
		time.Sleep(15 * time.Minute)
		q.restart(a)
		time.Sleep(14 * time.Minute)
		if left := len(q.listDead(a, "")) + len(q.listDead(q.Nodes[1], "")); left != 5 {
			q.T.Fatalf("%d of 5 dead letters are left before their time", left)
		}
		time.Sleep(12 * time.Minute)
		for _, n := range q.Nodes {
			if reports := n.Parts().Groups.Reports(); len(reports) > 0 {
				q.T.Errorf("%s still has %+v", n.Name, reports)
			}
		}
		if lost := q.Losses(); lost[simulation.Lost{Reason: "dead_letter_dropped"}] != 5 {
			q.T.Errorf("the losses are %v", lost)
		}
	}, "undeclared_dead_letter_expiry", "30m")
}
