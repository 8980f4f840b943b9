package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// This file has the rule of silence_test.go for ordinary subscribers.

// expectInOrder checks what a client has got so far.
func (q *workQueue) expectInOrder(cl *simulation.Client, want ...string) {
	q.T.Helper()
	time.Sleep(time.Minute)
	var got []string
	for _, r := range cl.Got() {
		got = append(got, r.Payload)
	}
	if !slices.Equal(got, want) {
		q.T.Fatalf("%s has got %v, want %v\n%s", cl.ID, got, want, q.History.About(60))
	}
}

// leaveBacklog returns a durable subscriber whose queue on a node has two orders.
func (q *workQueue) leaveBacklog(n *simulation.Node) *simulation.Client {
	billing := connect(q.Cluster, "billing", 5, true, n)
	subscribe(q.Cluster, billing, "#", 2)
	billing.Disconnect()
	shop := connect(q.Cluster, "shop", 5, false, n)
	publish(q.Cluster, shop, "orders", "1", 2, false)
	publish(q.Cluster, shop, "orders", "2", 2, false)
	shop.Disconnect()
	return billing
}

// publishNewer sends one more order, and two messages that need not wait behind the older ones.
func (q *workQueue) publishNewer(n *simulation.Node) {
	shop := connect(q.Cluster, "other shop", 5, true, n)
	publish(q.Cluster, shop, "orders", "3", 2, false)
	publish(q.Cluster, shop, "orders", "QoS 1", 1, false)
	publish(q.Cluster, shop, "returns", "other topic", 2, false)
	shop.Disconnect()
}

func TestSubscriberThatChangesSidesGetsItsBacklogOnce(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		billing := q.leaveBacklog(a)
		q.Split(q.Nodes[:1], q.Nodes[1:])
		time.Sleep(10 * time.Second)
		reconnectAll(q.Cluster, a, billing)
		billing.Disconnect()
		reconnectAll(q.Cluster, b, billing)
		q.publishNewer(b)
		time.Sleep(time.Hour)
		q.expectInOrder(billing, "1", "2", "QoS 1", "other topic")
		q.Heal()
		q.AwaitSettled()
		q.expectInOrder(billing, "1", "2", "QoS 1", "other topic", "3")
	})
}

func TestQueueOfASilentNodeWaitsForAnOperator(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		billing := q.leaveBacklog(a)
		a.PowerOff()
		time.Sleep(10 * time.Second)
		reconnectAll(q.Cluster, b, billing)
		q.publishNewer(b)
		time.Sleep(time.Hour)
		q.expectInOrder(billing, "QoS 1", "other topic")
		expectWaits(q.Cluster, b, "takeover 0 n1 releasable", "doubtful_jobs 3 n1 releasable")
		if n := metric(q.Cluster, "cluster_stranded_jobs"); n != 3 {
			q.T.Errorf("cluster_stranded_jobs is %d, want 3", n)
		}
		releaseHeld(q.Cluster, b)
		q.expectInOrder(billing, "QoS 1", "other topic", "1", "2", "3")
		expectWaits(q.Cluster, b)
	})
}

func TestQueueOfACrashedNodeNeedsNoOperator(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		billing := q.leaveBacklog(a)
		a.Kill()
		_, err := billing.Connect(b)
		q.must(err)
		if time.Sleep(time.Second); len(billing.Got()) != 2 {
			q.T.Errorf("a second after the crash, the subscriber has only %v", payloads(billing))
		}
	})
}

func TestNewerMessagesWaitBehindThoseHeldAfterAStart(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		billing := q.leaveBacklog(a)
		a.Stop()
		b.PowerOff()
		q.startAndWait(a)
		reconnectAll(q.Cluster, a, billing)
		q.publishNewer(a)
		time.Sleep(time.Hour)
		q.expectInOrder(billing, "QoS 1", "other topic")
		q.startAndWait(b)
		q.expectInOrder(billing, "QoS 1", "other topic", "1", "2", "3")
	})
}

// The publisher has no answer for two messages, of which only the first has reached its node.
func TestResentMessagesWaitForTheOtherSideOfACut(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ isDurable, restarts bool }{{false, false}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				near, far := connect(q.Cluster, "near", 5, test.isDurable, a), connect(q.Cluster, "far", 5, test.isDurable, b)
				lenient := connect(q.Cluster, "lenient", 5, true, b)
				subscribe(q.Cluster, near, "#", 2)
				subscribe(q.Cluster, far, "#", 2)
				subscribe(q.Cluster, lenient, "jobs", 1)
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
				if test.restarts {
					b.Kill()
					q.startAndWait(b)
					reconnectAll(q.Cluster, b, far, lenient, producer)
				}
				q.awaitAnswers(q.send(producer, 2, "newer"))
				publish(q.Cluster, producer, "returns", "other topic", 2, false)
				q.expectInOrder(far, "other topic")
				if got := slices.Compact(payloads(lenient)); len(got) != 4 {
					q.T.Errorf("the subscriber with QoS 1 has only %v", got)
				}
				q.Heal()
				q.AwaitSettled()
				q.expectInOrder(far, "other topic", "arrived", "lost", "new", "newer")
				expect(q.Cluster, near, "arrived", "other topic", "lost", "new", "newer")
			})
		})
	}
}

// For a minute after a cut, a resent message waits for the answer of the other node, although that node has a link.
func TestPublisherThatChangesNodesStaysBehindItsResentMessage(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		reader, producer := connect(q.Cluster, "reader", 5, true, b), connect(q.Cluster, "producer", 5, true, a)
		subscribe(q.Cluster, reader, "jobs", 2)
		q.Split(q.Nodes[:1], q.Nodes[1:])
		time.Sleep(10 * time.Second)
		q.Heal()
		q.AwaitSettled()
		time.Sleep(5 * time.Second)
		reconnectAll(q.Cluster, b, reader)
		reconnectAll(q.Cluster, a, producer)
		var want []string
		for _, name := range numbered("m", 5) { // at different distances from the next question
			q.Net.Partition("client", a.Name)
			resent := q.send(producer, 2, name)
			q.Net.Reset("client", a.Name)
			q.Net.Restore("client", a.Name)
			mustResume(q.Cluster, producer, b)
			q.awaitAnswers(resent)
			mustResume(q.Cluster, producer, a)
			q.awaitAnswers(q.send(producer, 2, name+" next"))
			want = append(want, name, name+" next")
			time.Sleep(1300 * time.Millisecond)
		}
		q.expectInOrder(reader, want...)
	})
}
