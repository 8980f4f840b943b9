package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// These tests check that a pair with default limits drops no acknowledged message.

// largeJobs returns payloads of one megabyte, of which a clean session has room for 64.
func largeJobs(count int) []string { return numbered(strings.Repeat("x", 1<<20), count) }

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

func TestSlowCleanSubscriberSlowsItsPublisherDown(t *testing.T) {
	onEachNode(t, func(q *workQueue, a, b *simulation.Node) {
		reader, pub, jobs := q.subscribeClean(b, time.Second), connect(q.Cluster, "pub", 5, false, a), largeJobs(80)
		for n, job := range jobs {
			if q.awaitAnswers(q.send(pub, 1, job)) > 0 || n-len(reader.Got()) > 70 {
				q.T.Fatalf("message %d was refused, or the publisher is too far ahead of %d", n, len(reader.Got()))
			}
		}
		time.Sleep(80 * time.Second)
		if got := len(reader.Got()); got != len(jobs) || reader.Connected() == nil {
			q.T.Errorf("the subscriber has %d of %d messages, or was disconnected", got, len(jobs))
		}
	})
}

func TestStalledCleanSubscriberStopsOnlyItsTopicsAndIsDisconnected(t *testing.T) {
	onEachNode(t, func(q *workQueue, a, b *simulation.Node) {
		reader, pub := q.subscribeClean(b, -1), connect(q.Cluster, "pub", 5, false, a)
		accepted := slices.IndexFunc(largeJobs(80), func(job string) bool { return q.awaitAnswers(q.send(pub, 1, job)) > 0 })
		if accepted < 60 || reader.Connected() == nil {
			q.T.Fatalf("the first refusal was that of message %d, or the subscriber is disconnected", accepted)
		}
		other := connect(q.Cluster, "other", 5, false, b)
		subscribe(q.Cluster, other, "news", 1)
		q.awaitAnswers([]*simulation.Sending{pub.Publish("news", "unaffected", 1, false)})
		expect(q.Cluster, other, "unaffected")

		time.Sleep(30 * time.Second)
		if reader.Connected() != nil || q.awaitAnswers(q.send(pub, 1, "later")) > 0 {
			q.T.Error("the stalled subscriber is still connected, or still stops its topic")
		}
		lost := q.Losses()
		if lost[simulation.Lost{Reason: "queue_full"}] > 0 || lost[simulation.Lost{Client: "pub", Reason: "publish_refused"}] != 1 {
			q.T.Errorf("the losses are %v", lost)
		}
	})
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
