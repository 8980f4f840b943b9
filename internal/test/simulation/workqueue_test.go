package simulation_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// workQueue is the group $share/g/jobs.
type workQueue struct {
	*simulation.Cluster
	key      groupinfo.Key
	declared *groupinfo.Declaration
}

type groupRules = groupinfo.Declaration

// runWorkQueue runs a test on two nodes.
func runWorkQueue(t *testing.T, test func(q *workQueue, a, b *simulation.Node), settings ...string) {
	t.Parallel()
	bubble(t, pairWith(settings...), func(c *simulation.Cluster) {
		awaitCopies(c)
		test(&workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}, c.Nodes[0], c.Nodes[1])
	})
}

// eachKindOfWorker runs a test for QoS 1 and 2 with clean and durable sessions.
func eachKindOfWorker(t *testing.T, test func(q *workQueue, qos byte, isDurable bool)) {
	t.Parallel()
	for i := range byte(4) {
		t.Run(fmt.Sprintf("qos=%d,durable=%v", 1+i%2, i > 1), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, _, _ *simulation.Node) { test(q, 1+i%2, i > 1) })
		})
	}
}

func (q *workQueue) must(err error) {
	q.T.Helper()
	if err != nil {
		q.T.Fatal(err)
	}
}

func (q *workQueue) declare(d groupRules) {
	d.Key, d.Overflow = q.key, cmp.Or(d.Overflow, groupinfo.Refuse)
	q.must(q.Nodes[1].Parts().Meta.PutGroup(q.T.Context(), q.declared, &d))
	q.declared = &d
}

func (q *workQueue) join(cl *simulation.Client, n *simulation.Node) *simulation.Client {
	q.T.Helper()
	_, err := cl.Connect(n)
	q.must(err)
	subscribe(q.Cluster, cl, q.key.Subscription(), 2)
	return cl
}

// newWorker returns a client that never acknowledges if work is negative.
func (q *workQueue) newWorker(id string, isDurable bool, work time.Duration) *simulation.Client {
	cl := q.Client(id, 5, isDurable)
	if cl.Work, cl.Window = max(work, 0), 1000; work < 0 {
		cl.AckOnly = -1
	}
	return cl
}

func (q *workQueue) send(cl *simulation.Client, qos byte, jobs ...string) (sent []*simulation.Sending) {
	for _, job := range jobs {
		sent = append(sent, cl.Publish("jobs", job, qos, false))
	}
	return sent
}

// awaitAnswers returns the number of messages that were refused with 0x97.
func (q *workQueue) awaitAnswers(sent []*simulation.Sending) (refused int) {
	q.T.Helper()
	for _, s := range sent {
		select {
		case <-s.Done():
		case <-time.After(time.Minute):
			q.T.Fatalf("%.20s got no answer", s.Payload)
		}
		if s.Refused == packet.QuotaExceeded {
			refused++
		}
	}
	return refused
}

func (q *workQueue) produce(n *simulation.Node, qos byte, jobs ...string) (refused int) {
	q.T.Helper()
	cl := connect(q.Cluster, "producer-"+n.Name, 5, true, n)
	defer cl.Disconnect()
	return q.awaitAnswers(q.send(cl, qos, jobs...))
}

type groupFigures struct{ waiting, retrying, inFlight, completed, dead, dropped, moved, refused, letters, repeated int }

// sum equals the number of accepted jobs.
func (f groupFigures) sum() int {
	return f.waiting + f.retrying + f.inFlight + f.completed + f.dead + f.dropped + f.moved + f.repeated
}

func (q *workQueue) sumFigures() (f groupFigures, accepted int) {
	for _, n := range q.Nodes {
		if !n.Running() {
			continue
		}
		for _, r := range n.Parts().Groups.Reports() {
			if r.Key != q.key {
				continue
			}
			accepted += int(r.Accepted)
			f = groupFigures{
				f.waiting + int(r.Waiting), f.retrying + int(r.Retrying), f.inFlight + int(r.InFlight), f.completed + int(r.Completed),
				f.dead + int(r.Dead), f.dropped + int(r.Dropped), f.moved + int(r.Moved), f.refused + int(r.Refused), f.letters + int(r.DeadLetters),
				f.repeated + int(r.Repeated),
			}
		}
	}
	return f, accepted
}

// expectFigures also checks that the figures add up.
func (q *workQueue) expectFigures(want groupFigures) {
	q.T.Helper()
	time.Sleep(time.Second)
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		f, accepted := q.sumFigures()
		if f == want && accepted == f.sum() {
			return
		}
		if time.Since(began) > time.Minute {
			q.T.Fatalf("%d accepted, %+v, want %+v", accepted, f, want)
		}
	}
}

func (q *workQueue) listDead(n *simulation.Node, from string) (list []groupinfo.DeadLetter) {
	q.must(n.Parts().Groups.DeadLetters(q.key, groupinfo.Selection{}, from, func(d groupinfo.DeadLetter) bool {
		list = append(list, d)
		return true
	}))
	return list
}

// expectChanged checks the result of an operator's action.
func (q *workQueue) expectChanged(want int) func(int, error) {
	return func(n int, err error) {
		q.T.Helper()
		if n != want || err != nil {
			q.T.Fatalf("changed %d messages, want %d: %v", n, want, err)
		}
	}
}

// replay replays one dead letter of a node, or all if id is empty.
func (q *workQueue) replay(n *simulation.Node, id string) (int, error) {
	count, err := n.Parts().Groups.ReplayDeadLetters(q.T.Context(), q.key, groupinfo.Selection{ID: id})
	return count.Done, err
}

func (q *workQueue) restart(n *simulation.Node) {
	awaitCopies(q.Cluster)
	n.Stop()
	startNode(q.Cluster, n)
	q.AwaitSettled()
}

func TestWorkQueueCollectsPausesAndEnds(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{Paused: true})
		q.produce(a, 1, numbered("old", 600)...)
		q.expectChanged(600)(a.Parts().Groups.Purge(q.T.Context(), q.key, groupinfo.JobSelection{}))
		for qos := range byte(3) {
			q.produce(a, qos, fmt.Sprint(qos))
			time.Sleep(time.Second)
		}
		powerCycle(q.Cluster, a)
		w := q.join(q.newWorker("w", false, 0), b)
		q.expectFigures(groupFigures{waiting: 3, dropped: 600})
		if jobs, err := a.Parts().Groups.OldestJobs(q.key, 2); len(jobs) != 2 || string(jobs[0].Message.Payload) != "0" {
			q.T.Errorf("oldest jobs: %v, %v", jobs, err)
		}
		q.declare(groupRules{MessageExpiry: 30 * time.Second})
		expect(q.Cluster, w, "0", "1", "2")
		q.expectFigures(groupFigures{completed: 3, dropped: 600})
		w.End()
		q.produce(b, 2, "expires")
		q.expectFigures(groupFigures{completed: 3, dropped: 601})
		q.produce(b, 2, "deleted")
		q.restart(a) // clean members may be about to return, but that must not keep a deleted group
		time.Sleep(time.Second)
		q.must(a.Parts().Meta.DropGroup(q.T.Context(), q.key))
		time.Sleep(50 * time.Millisecond)
		q.declared = nil
		q.declare(groupRules{})
		q.expectFigures(groupFigures{})
	})
}

func TestWorkQueuePolicyOverridesTheSetting(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{Policy: "local_only"})
		near := q.join(q.newWorker("near", true, 50*time.Millisecond), a)
		q.join(q.newWorker("far", true, 0), b)
		q.produce(a, 2, numbered("j", 30)...)
		expect(q.Cluster, near, numbered("j", 30)...)
	}, "shared_subscription_policy", "random")
}

func TestWorkQueueLateWorkersShareTheBacklog(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		const jobs, work = 800, 100 * time.Millisecond
		workers := []*simulation.Client{q.join(q.newWorker("w", true, work), a)}
		q.produce(a, 2, numbered("a", jobs/2)...)
		q.produce(b, 2, numbered("b", jobs/2)...)
		before, _ := q.sumFigures()
		began := time.Now()
		for i := range 7 {
			workers = append(workers, q.join(q.newWorker(fmt.Sprint("late", i), true, work), q.Nodes[i%2]))
		}
		q.expectFigures(groupFigures{completed: jobs})
		for _, w := range workers {
			if got := w.Got(); time.Since(got[len(got)-1].At) > 12*work {
				q.T.Errorf("%s got its last job long before the end, so some window was too large", w.ID)
			}
		}
		speedup := float64(jobs-before.completed) * float64(work) / float64(time.Since(began)) // one worker cannot be faster than its work
		if q.T.Logf("%d workers are %.2f times as fast as one", len(workers), speedup); speedup < 7 {
			q.T.Fail()
		}
	})
}

func TestWorkQueueHungWorkerHoldsOnlyItsWindow(t *testing.T) {
	t.Parallel()
	for _, window := range []int{0, 1, 3} {
		t.Run(fmt.Sprint(window), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{Window: window})
				q.produce(a, 2, numbered("a", 50)...)
				q.produce(b, 2, numbered("b", 50)...)
				hung, taken := q.join(q.newWorker("hung", true, -1), a), cmp.Or(window, 1)
				time.Sleep(time.Second)
				q.join(q.newWorker("w", true, 0), b)
				q.expectFigures(groupFigures{inFlight: taken, completed: 100 - taken})
				if m := a.Parts().Groups.Reports()[0].Members[0]; len(hung.Got()) != taken || m.InFlight != taken || m.Window != taken || m.OldestDispatch.IsZero() {
					q.T.Errorf("the worker got %d jobs, and is reported as %+v", len(hung.Got()), m)
				}
				q.restart(a)
				q.expectFigures(groupFigures{inFlight: taken, completed: 100 - taken})
			})
		})
	}
}

func TestWorkQueueAckTimeoutAndDeliveryLimit(t *testing.T) {
	eachKindOfWorker(t, func(q *workQueue, qos byte, isDurable bool) {
		a, b := q.Nodes[0], q.Nodes[1]
		q.declare(groupRules{DeliveryLimit: 3, AckTimeout: 3 * time.Second, Window: 8})
		q.produce(a, qos, "poison", "1", "2", "3", "4", "5")
		w := q.newWorker("w", isDurable, -1)
		for attempt := range 3 {
			before := len(w.Got())
			q.join(w, b)
			isSuspect := attempt > 1 || attempt > 0 && qos == 2
			if time.Sleep(5 * time.Second); w.Connected() != nil || isSuspect && len(w.Got()) > before+1 {
				q.T.Fatalf("attempt %d: still connected, or the job was not sent alone: %v", attempt, w.Got()[before:])
			}
			if qos == 2 && !isDurable { // [MQTT-4.8.2-5]
				q.expectFigures(groupFigures{dead: 6, letters: 6})
				return
			}
		}
		if d := q.listDead(b, ""); len(d) != 1 || string(d[0].Message.Payload) != "poison" ||
			d[0].Attempts != 3 || d[0].Reason != "delivery_limit" || d[0].Member != "w" {
			q.T.Fatalf("dead letters: %+v", d)
		}
		q.restart(b) // packet identifiers begin again
		w.AckOnly, w.Work = 0, 1500*time.Millisecond
		for i, n := range []*simulation.Node{b, a} {
			q.join(w, n)
			q.produce(a, qos, numbered(n.Name, 4)...)
			q.expectFigures(groupFigures{completed: 9 + 4*i, dead: 1, letters: 1})
		}
		for _, r := range w.Receipts() {
			if r.CollidesWith != "" || r.Payload == "poison" && qos == 2 && !r.Unreleased {
				q.T.Errorf("the packet identifier of the dead letter was used or released: %+v", r)
			}
		}
	})
}

func TestWorkQueueOperatorGivesUpOneMessage(t *testing.T) {
	eachKindOfWorker(t, func(q *workQueue, qos byte, isDurable bool) {
		n, w := q.Nodes[1], q.newWorker("w", isDurable, 5*time.Second)
		w.Window = 2
		subscribe(q.Cluster, q.join(w, n), "own", 2)
		q.produce(q.Nodes[0], qos, "job")
		time.Sleep(100 * time.Millisecond)
		pub := connect(q.Cluster, "pub", 5, false, n)
		for _, payload := range []string{"sent", "waiting", "kept"} {
			publish(q.Cluster, pub, "own", payload, qos, false)
		}
		id, positions := message.SessionID{ClientID: "w"}, []uint64{}
		q.must(n.Parts().Queues.Messages(id, 0, msgstore.Inspection{}, func(m queue.WaitingMessage) bool {
			positions = append(positions, m.Position)
			return len(positions) < 3
		}))
		for _, position := range positions {
			q.expectChanged(1)(n.Parts().Groups.GiveUp(q.T.Context(), id, position))
			q.expectChanged(0)(n.Parts().Groups.GiveUp(q.T.Context(), id, position))
		}
		if time.Sleep(time.Second); len(w.Got()) != 2 {
			q.T.Errorf("the receive maximum is 2, but the client got %v", payloads(w))
		}
		time.Sleep(20 * time.Second)
		expect(q.Cluster, w, "job", "sent", "kept")
		q.expectFigures(groupFigures{dead: 1, letters: 1})
		if lost := q.Losses(); lost[simulation.Lost{Reason: "purged"}] != 2 || lost[simulation.Lost{Reason: "dead_letter"}] != 1 ||
			w.Open() > 0 || w.Connected() == nil {
			q.T.Errorf("losses %v, %d open exchanges", lost, w.Open())
		}
	})
}

// reject makes dead letters on a node.
func (q *workQueue) reject(n *simulation.Node, qos byte, count int) {
	w := q.newWorker("picky", false, 0)
	w.Rejects = "bad"
	q.join(w, n)
	q.produce(n, qos, slices.Repeat([]string{"bad"}, count)...)
	time.Sleep(2 * time.Second)
	w.End()
}

func TestWorkQueueDeadLetters(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		ctx := q.T.Context()
		q.declare(groupRules{Overflow: groupinfo.DropNew})
		q.reject(a, 1, 300)
		q.restart(a)
		q.reject(a, 2, 20)
		q.expectFigures(groupFigures{dead: 320, letters: 310})
		groups, list := a.Parts().Groups, q.listDead(a, "")
		q.expectChanged(1)(groups.DeleteDeadLetters(ctx, q.key, groupinfo.Selection{ID: list[280].ID}))
		for _, id := range []string{list[280].ID, "x", "-", list[0].ID + "fffffffffffffffff"} {
			q.expectChanged(0)(q.replay(a, id))
		}
		if rest := q.listDead(a, list[280].ID); len(rest) != 29 || rest[0].ID != list[281].ID || rest[0].Reason != "rejected" {
			q.T.Errorf("%d dead letters follow the deleted one", len(rest))
		}
		q.declare(groupRules{MaxMessages: 9})
		time.Sleep(time.Second)
		n, err := groups.ReplayDeadLetters(ctx, q.key, groupinfo.Selection{})
		if n != (groupinfo.Transfer{Done: 9, Left: 300}) || !errors.Is(err, groupinfo.ErrFull) {
			q.T.Errorf("replayed %+v: %v", n, err)
		}
		q.expectChanged(300)(groups.DeleteDeadLetters(ctx, q.key, groupinfo.Selection{}))
		powerCycle(q.Cluster, a)
		q.join(q.newWorker("w", true, 0), a)
		q.expectFigures(groupFigures{completed: 9, dead: 320})
	}, "max_dead_letters", "310")
}

func TestWorkQueueFiguresOutliveANode(t *testing.T) {
	t.Parallel()
	for _, fate := range []string{"stop", "kill", "leave", "removal"} {
		t.Run(fate, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				q.reject(a, 2, 5)
				q.produce(a, 2, numbered("j", 40)...)
				switch fate {
				case "stop":
					a.Stop()
				case "leave":
					q.must(b.Leave(a.FullName()))
				case "removal":
					q.must(killFirst(q.Cluster).GiveUp(a.FullName()))
				default:
					killFirst(q.Cluster)
				}
				time.Sleep(10 * time.Second)
				q.expectFigures(groupFigures{waiting: 40, dead: 5, letters: 5})
				q.expectChanged(1)(q.replay(b, q.listDead(b, "")[3].ID))
				q.join(q.newWorker("w", true, 0), b)
				want := groupFigures{completed: 41, dead: 5, letters: 4}
				q.expectFigures(want)
				if fate == "stop" || fate == "kill" {
					startNode(q.Cluster, a)
					awaitCopies(q.Cluster)
					q.expectFigures(want)
				}
				powerCycle(q.Cluster, b)
				q.expectFigures(want)
			})
		})
	}
}

// All workers are on one node, whose own backlog never ends.
func TestWorkQueueServesAllPartitions(t *testing.T) {
	t.Parallel()
	for work, window := range map[time.Duration]int{50 * time.Millisecond: 0, 60 * time.Millisecond: 1, 3 * time.Second: 1} {
		t.Run(work.String(), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{Window: window})
				w := q.join(q.newWorker("w", true, work), a)
				q.join(q.newWorker("other", true, work), a)
				q.produce(a, 2, slices.Repeat([]string{"near"}, 300)...)
				time.Sleep(2 * time.Second)
				q.produce(b, 2, slices.Repeat([]string{"far"}, 100)...)
				before, got := len(w.Got()), map[string]int{}
				time.Sleep(30 * work)
				for _, r := range w.Got()[before:] {
					got[r.Payload]++
				}
				if got["near"] < 8 || got["far"] < 8 {
					q.T.Errorf("the worker got %v", got)
				}
			})
		})
	}
}

func TestWorkQueueKeepsJobsBeyondTheLimitOfAMember(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		w := q.newWorker("w", true, time.Second)
		w.Window = 1
		subscribe(q.Cluster, q.join(w, a), "own", 1)
		pub := connect(q.Cluster, "pub", 5, false, a)
		publish(q.Cluster, pub, "own", "fills the window", 1, false)
		q.produce(b, 2, "job")
		time.Sleep(100 * time.Millisecond)
		publishAll(q.Cluster, pub, "own", numbered("newer", 5))
		q.expectFigures(groupFigures{completed: 1})
	}, "queue_type", "lifo", "max_online_messages", "2")
}
