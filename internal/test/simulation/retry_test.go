package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func failAlways(simulation.Received) bool { return true }

// expectPauses compares the times between the jobs that a worker got, in whole seconds.
func (q *workQueue) expectPauses(w *simulation.Client, want ...int) {
	q.T.Helper()
	var pauses []int
	got := w.Got()
	for i := 1; i < len(got); i++ {
		pauses = append(pauses, int(got[i].At.Sub(got[i-1].At)/time.Second))
	}
	if !slices.Equal(pauses, want) {
		q.T.Errorf("the pauses are %v, want %v", pauses, want)
	}
}

// expectDead compares the reasons of the dead letters on all nodes.
func (q *workQueue) expectDead(reasons ...string) (list []groupinfo.DeadLetter) {
	q.T.Helper()
	for _, n := range q.Nodes {
		list = append(list, q.listDead(n, "")...)
	}
	if !slices.EqualFunc(list, reasons, func(d groupinfo.DeadLetter, reason string) bool { return d.Reason == reason }) {
		q.T.Fatalf("the dead letters are %+v, want %v", list, reasons)
	}
	return list
}

func TestRetryPauseDoublesUntilTheDeliveryLimit(t *testing.T) {
	eachKindOfWorker(t, func(q *workQueue, qos byte, isDurable bool) {
		q.declare(groupRules{RetryDelay: 2 * time.Second, MaxRetryDelay: 10 * time.Second, RetriesRejected: true, DeliveryLimit: 6})
		w := q.newWorker("w", isDurable, 0)
		w.Rejects = "bad"
		q.join(w, q.Nodes[1])
		q.produce(q.Nodes[0], qos, "bad")
		q.expectFigures(groupFigures{retrying: 1})
		q.expectFigures(groupFigures{dead: 1, letters: 1})
		q.expectPauses(w, 2, 4, 8, 10, 10)
		id := w.Got()[0].Properties.User[1]
		for i, r := range w.Got() {
			if want := (message.UserProperty{Name: "job-attempt", Value: fmt.Sprint(i + 1)}); !slices.Equal(r.Properties.User, []message.UserProperty{want, id}) {
				q.T.Errorf("attempt %d has the properties %v", i+1, r.Properties.User)
			}
		}
		if d := q.expectDead("delivery_limit")[0]; d.Attempts != 6 || d.Code != byte(packet.UnspecifiedError) {
			q.T.Errorf("the dead letter is %+v", d)
		}
	})
}

func TestRetryAfterALostConnectionHasTheSamePause(t *testing.T) {
	eachKindOfWorker(t, func(q *workQueue, qos byte, isDurable bool) {
		q.declare(groupRules{RetryDelay: 2 * time.Second, DeliveryLimit: 3})
		w := q.newWorker("w", isDurable, -1)
		q.produce(q.Nodes[0], qos, "poison")
		for attempt := range 3 {
			q.join(w, q.Nodes[1])
			q.Await("the attempt", func() error { return expectCount(len(w.Got()), attempt+1) })
			if w.Disconnect(); qos == 2 && !isDurable { // [MQTT-4.8.2-5]
				q.expectFigures(groupFigures{dead: 1, letters: 1})
				return
			}
			w.Forget()
		}
		q.expectFigures(groupFigures{dead: 1, letters: 1})
		q.expectDead("delivery_limit")
		q.expectPauses(w, 2, 4)
	})
}

func expectCount(got, want int) error {
	if got != want {
		return fmt.Errorf("%d of %d", got, want)
	}
	return nil
}

// The worker has MQTT 3.1.1 and, like Paho, begins its work at PUBREL.
func TestRetryingJobsTakeNoWindowAndOutliveTheirNode(t *testing.T) {
	t.Parallel()
	for _, fate := range []string{"restart", "kill", "leave", "removal"} {
		t.Run(fate, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{RetryDelay: 2 * time.Minute, Window: 1, MaxMessages: 40})
				failing := q.Client("failing", 4, false)
				failing.Fails, failing.DeliversAtRelease = failAlways, true
				q.join(failing, a)
				began := time.Now()
				q.produce(a, 2, numbered("j", 40)...)
				q.expectFigures(groupFigures{retrying: 40})
				failing.Disconnect()
				if refused := q.produce(a, 2, "beyond the limit"); refused != 1 {
					q.T.Error("retrying jobs do not count against the limit")
				}
				q.expectFigures(groupFigures{retrying: 40, refused: 1})
				time.Sleep(time.Second) // the node saves the count of refusals
				switch fate {
				case "restart":
					powerCycle(q.Cluster, a)
				case "leave":
					q.must(b.Leave(a.FullName()))
				case "removal":
					q.must(killFirst(q.Cluster).GiveUp(a.FullName()))
				default:
					killFirst(q.Cluster)
				}
				w := q.join(q.newWorker("w", true, 0), b)
				q.expectFigures(groupFigures{retrying: 40, refused: 1})
				time.Sleep(time.Until(began.Add(2 * time.Minute)))
				if len(w.Got()) > 0 {
					q.T.Errorf("a job came after %v", w.Got()[0].At.Sub(began))
				}
				q.expectFigures(groupFigures{completed: 40, refused: 1})
				if fate == "kill" {
					startNode(q.Cluster, a)
					awaitCopies(q.Cluster)
					q.expectFigures(groupFigures{completed: 40, refused: 1})
				}
				expect(q.Cluster, w, numbered("j", 40)...)
			})
		})
	}
}

func TestWorkerAsksForMoreTimeAndForADeadLetter(t *testing.T) {
	eachKindOfWorker(t, func(q *workQueue, qos byte, isDurable bool) {
		q.declare(groupRules{AckTimeout: 3 * time.Second})
		w := q.join(q.newWorker("w", isDurable, 20*time.Second), q.Nodes[1])
		q.produce(q.Nodes[0], qos, "long")
		time.Sleep(time.Second)
		pid := w.Receipts()[0].PacketID
		for _, topic := range []string{fmt.Sprint("$job/later/", pid), fmt.Sprint("$job/retry/", pid+1), "$job/retry/x", "$job/retry"} {
			s := w.Publish(topic, topic, 1, false)
			if <-s.Done(); s.Refused != packet.TopicNameInvalid {
				q.T.Errorf("%s gets the code %#x", topic, s.Refused)
			}
		}
		w.Publish(fmt.Sprint("$job/dead/", pid), "", 2, false)
		for range 9 {
			w.Publish(fmt.Sprint("$job/extend/", pid), "", 0, false)
			time.Sleep(2 * time.Second)
		}
		q.expectFigures(groupFigures{dead: 1, letters: 1})
		if q.expectDead("rejected"); w.Connected() == nil {
			q.T.Error("the worker was disconnected")
		}
	})
}

// A library completes the exchange on its next connection, but the application does not repeat its request.
func TestRequestOutlastsTheNodeOfTheWorker(t *testing.T) {
	t.Parallel()
	events := map[string]func(q *workQueue, a, b *simulation.Node) (next *simulation.Node){
		"move":      func(_ *workQueue, _, b *simulation.Node) *simulation.Node { return b },
		"kill":      func(q *workQueue, _, _ *simulation.Node) *simulation.Node { return killFirst(q.Cluster) },
		"power cut": func(q *workQueue, a, _ *simulation.Node) *simulation.Node { powerCycle(q.Cluster, a); return a },
	}
	for name, event := range events {
		for action, want := range map[string]groupFigures{"retry": {retrying: 1}, "dead": {dead: 1, letters: 1}} {
			for _, isAfterPubrec := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/after PUBREC=%v", name, action, isAfterPubrec), func(t *testing.T) {
					runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
						q.declare(groupRules{RetryDelay: 30 * time.Second})
						w := q.newWorker("w", true, 3*time.Second)
						w.DeliversAtRelease = isAfterPubrec
						q.join(w, a)
						q.produce(a, 2, "job")
						time.Sleep(time.Second)
						w.Publish(fmt.Sprint("$job/", action, "/", w.Receipts()[0].PacketID), "", 0, false)
						time.Sleep(time.Second / 2)
						q.join(w, event(q, a, b))
						q.expectFigures(want)
						if action == "retry" { // the request does not apply to the next attempt
							q.expectFigures(groupFigures{completed: 1})
							expect(q.Cluster, w, "job", "job")
						}
					})
				})
			}
		}
	}
}

func TestInterruptedQoS2JobIsUnconfirmed(t *testing.T) {
	t.Parallel()
	for buries, want := range map[bool]groupFigures{false: {completed: 5}, true: {completed: 4, dead: 1, letters: 1}} {
		t.Run(fmt.Sprint(buries), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{BuriesUnconfirmed: buries})
				q.produce(a, 2, numbered("j", 5)...)
				w := q.newWorker("w", true, 2*time.Second)
				w.DeliversAtRelease = true
				q.join(w, a)
				time.Sleep(5 * time.Second)
				w.Forget()
				q.join(w, b)
				q.expectFigures(want)
				q.restart(b)
				q.expectFigures(want) // a answers for b until b has asked what it has taken
				if n := b.Parts().Groups.Reports()[0].Unconfirmed; n != 1 || len(w.Done()) != 4 {
					q.T.Errorf("%d jobs are unconfirmed, and %v are done", n, w.Done())
				}
				if buries {
					q.expectDead("unconfirmed")
				}
			})
		})
	}
}

// The worker, like paho.golang, works before PUBREC, and finishes its job after it has disconnected.
func TestQoS2JobWithoutPubrecIsNotDoneTwice(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"disconnect", "takeover", "takeover on another node"} {
		t.Run(end, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{BuriesUnconfirmed: true})
				q.produce(a, 2, numbered("j", 3)...)
				first, node := q.join(q.newWorker("w", true, 2*time.Second), b), b
				time.Sleep(time.Second)
				switch end {
				case "disconnect":
					first.Disconnect()
				case "takeover on another node":
					node = a
				}
				second := q.join(q.newWorker("w", true, 2*time.Second), node)
				time.Sleep(10 * time.Second)
				if done := append(first.Done(), second.Done()...); !slices.Equal(done, numbered("j", 3)) {
					q.T.Errorf("the workers have done %v", done)
				}
				q.expectFigures(groupFigures{completed: 2, dead: 1, letters: 1})
				q.expectDead("unconfirmed")
			})
		})
	}
}
