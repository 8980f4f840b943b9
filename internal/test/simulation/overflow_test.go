package simulation_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestOverflowOfADeclaredGroup(t *testing.T) {
	t.Parallel()
	jobs := []string{"1", "2", "3", "4", "5"}
	for name, c := range map[string]struct {
		rules   groupRules
		kept    []string
		figures groupFigures
	}{
		"refuse":   {groupRules{MaxMessages: 2}, jobs[:2], groupFigures{waiting: 2, refused: 3}},
		"bytes":    {groupRules{MaxBytes: 1}, jobs[:1], groupFigures{waiting: 1, refused: 4}},
		"drop_new": {groupRules{MaxMessages: 2, Overflow: groupinfo.DropNew}, jobs[:2], groupFigures{waiting: 2, dropped: 3}},
		"drop_old": {groupRules{MaxMessages: 2, Overflow: groupinfo.DropOld}, jobs[3:], groupFigures{waiting: 2, dropped: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(c.rules)
				began := time.Now()
				if n := q.produce(a, 2, jobs...); n != c.figures.refused || n > 0 && time.Since(began).Round(time.Second) != 5*time.Second {
					q.T.Errorf("%d were refused after %v", n, time.Since(began))
				}
				q.expectFigures(c.figures)
				expect(q.Cluster, q.join(q.newWorker("w", true, 0), b), c.kept...)
			})
		})
	}
}

func TestOverflowRefusesTheWholeMessage(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{MaxMessages: 1})
		q.produce(a, 1, "first")
		watcher, pub := connect(q.Cluster, "watcher", 5, false, b), q.Client("pub", 5, false)
		subscribe(q.Cluster, watcher, "jobs", 1)
		pub.Will = &packet.Will{Topic: "jobs", Payload: []byte("will"), QoS: 1}
		_, err := pub.Connect(a)
		q.must(err)
		q.awaitAnswers([]*simulation.Sending{pub.Publish("jobs", "retained", 1, true)})
		subscribe(q.Cluster, watcher, "jobs", 1)
		pub.Drop()
		q.expectFigures(groupFigures{waiting: 1, refused: 1, dropped: 1})
		expect(q.Cluster, watcher, "will")
	}, "overflow_wait", "0")
}

func TestMQTT3PublisherWaitsWithoutLosingItsConnection(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{MaxMessages: 2})
		pub, jobs := connect(q.Cluster, "pub", 4, true, a), numbered("j", 10)
		sent := q.send(pub, 2, jobs...)
		if time.Sleep(10 * time.Minute); pub.Connected() == nil {
			q.T.Fatal("the publisher was disconnected")
		}
		w := q.join(q.newWorker("w", true, 0), b)
		q.awaitAnswers(sent)
		q.expectFigures(groupFigures{completed: 10})
		q.expectInOrder(w, jobs...)
	})
}

// The client's acknowledgements are behind a megabyte of its own messages.
func TestOverflowOfAClientThatPublishesAndConsumes(t *testing.T) {
	t.Parallel()
	for _, version := range []byte{4, 5} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
				q.declare(groupRules{MaxMessages: 3})
				cl := q.Client("both", version, true)
				cl.Work = 100 * time.Millisecond
				for _, s := range q.send(q.join(cl, a), 2, numbered(strings.Repeat("x", 10_000), 100)...) {
					q.awaitAnswers([]*simulation.Sending{s})
					if f, _ := q.sumFigures(); f.waiting > 3 {
						q.T.Fatalf("%+v", f)
					}
				}
				q.expectFigures(groupFigures{completed: 100})
			})
		})
	}
}

func TestOverflowLetsAnMQTT3WorkerReplaceItsJob(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		q.declare(groupRules{MaxMessages: 1, Window: 1})
		w := q.Client("w", 4, true)
		w.AckOnly = -1
		q.awaitAnswers(q.send(q.join(w, a), 2, "held", "waits", "successor"))
		q.send(w, 2, "too many")
		time.Sleep(time.Minute)
		q.expectFigures(groupFigures{waiting: 2, inFlight: 1})
	})
}

func TestOverflowSettings(t *testing.T) {
	t.Parallel()
	for filter, setting := range map[string]string{"jobs": "queue_overflow", "$share/g/jobs": "shared_subscription_overflow"} {
		for i := range 4 {
			t.Run(fmt.Sprintf("%s,node=%d,durable=%v", setting, i%2, i > 1), func(t *testing.T) {
				runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
					w := q.newWorker("w", i > 1, 100*time.Millisecond) // a clean one may slow the publisher only for some seconds
					w.Window = 2
					_, err := w.Connect(q.Nodes[i%2])
					q.must(err)
					subscribe(q.Cluster, w, filter, 2)
					pub, jobs := connect(q.Cluster, "pub", 5, true, a), numbered("j", 40)
					for n, job := range jobs {
						if q.awaitAnswers(q.send(pub, 2, job)) > 0 || n-len(w.Got()) > 20 {
							q.T.Fatalf("job %d was refused, or the publisher is too far ahead of %d", n, len(w.Got()))
						}
					}
					if expect(q.Cluster, w, jobs...); w.Durable {
						time.Sleep(time.Second)
						w.Disconnect()
						time.Sleep(time.Second)
						q.produce(a, 2, numbered("fits", 5)...)
						if time.Sleep(10 * time.Second); q.produce(a, 2, "refused") != 1 {
							q.T.Error("a full queue accepted a message")
						}
					}
				}, setting, "refuse", "max_online_messages", "5", "max_offline_messages", "5")
			})
		}
	}
}
