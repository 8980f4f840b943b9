package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// joinBuiltIn adds a built-in member, which ends with its node at the latest.
func (q *workQueue) joinBuiltIn(n *simulation.Node, window int) (m *worker.Member) {
	q.T.Helper()
	q.Await("the member to join", func() (err error) {
		m, err = n.Parts().Workers.Join(q.T.Context(), worker.Options{Group: q.key, Name: "test", Window: window})
		return err
	})
	return m
}

// receiveAll returns the jobs that arrive until there is a pause.
func receiveAll(m *worker.Member) (all []*worker.Job) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		jobs, err := m.Receive(ctx, 64)
		if cancel(); err != nil {
			return all
		}
		all = append(all, jobs...)
	}
}

func (q *workQueue) expectJobs(m *worker.Member, count int) []*worker.Job {
	q.T.Helper()
	jobs := receiveAll(m)
	if len(jobs) != count {
		q.T.Fatalf("the member got %d jobs, want %d (error: %v)", len(jobs), count, m.Err())
	}
	return jobs
}

func (q *workQueue) expectAgain(m *worker.Member, first *worker.Job, attempt int) *worker.Job {
	q.T.Helper()
	got, want := q.expectJobs(m, 1)[0], *first
	want.Attempt = attempt
	if diff := cmp.Diff(&want, got, cmpopts.EquateComparable(message.Sender{}), cmpopts.IgnoreUnexported(worker.Job{})); diff != "" {
		q.T.Errorf("the job has changed (-want +got):\n%s", diff)
	}
	return got
}

func TestBuiltInMemberFillsItsWindowAndEndsJobsInAnyOrder(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{DeliveryLimit: 1})
		q.produce(a, 2, numbered("j", 350)...)
		m := q.joinBuiltIn(b, 300)
		jobs, ids := q.expectJobs(m, 300), map[string]bool{}
		for _, j := range jobs {
			ids[j.ID] = true
		}
		if j := jobs[0]; len(ids) != 300 || j.QoS != 2 || j.ClientID != "producer-"+a.Name || j.Topic != "jobs" || time.Since(j.ReceivedAt).Abs() > time.Minute {
			q.T.Errorf("there are %d IDs, and the first job is %+v", len(ids), j)
		}
		m.Complete(jobs[100:]...)
		m.Reject(jobs[1], "bad \xff row")
		m.Retry(jobs[0], strings.Repeat("x", 5000), worker.Deferral{})
		m.Retry(jobs[100], "a second result", worker.Deferral{})
		time.Sleep(time.Second)

		m.Drain() // 50 jobs have arrived, but were not received
		if _, err := m.Receive(q.T.Context(), 1); !errors.Is(err, worker.ErrDrained) {
			q.T.Errorf("Receive after Drain: %v", err)
		}
		q.expectFigures(groupFigures{waiting: 50, inFlight: 98, completed: 200, dead: 2, letters: 2})
		m.Complete(jobs[2:50]...)
		m.Leave() // one failed attempt would make a dead letter
		q.expectFigures(groupFigures{waiting: 100, completed: 248, dead: 2, letters: 2})
		if dead := q.expectDead("rejected", "delivery_limit"); dead[0].Error != "bad \uFFFD row" || dead[1].Error != strings.Repeat("x", 1024)+"…" {
			q.T.Errorf("the errors are %q and %q", dead[0].Error, dead[1].Error)
		}
	})
}

func TestBuiltInMemberSeesOneIdentityForEver(t *testing.T) {
	t.Parallel()
	for qos := range byte(3) {
		t.Run(fmt.Sprint("qos=", qos), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{DeliveryLimit: 20})
				if qos == 1 { // the steady clock then differs from the wall clock
					a.StepClock(time.Hour)
					time.Sleep(5 * time.Second)
				}
				q.send(connect(q.Cluster, "producer", 5, true, a), qos, "job")
				m := q.joinBuiltIn(a, 10)
				first := q.expectJobs(m, 1)[0]
				if ahead := time.Until(first.ReceivedAt).Round(time.Hour); first.Attempt != 1 || first.QoS != qos || (ahead == time.Hour) != (qos == 1) {
					q.T.Errorf("the job is %+v at %v", first, time.Now())
				}
				m.Retry(first, "", worker.Deferral{})
				q.expectAgain(m, first, 2)
				m.Abort()
				q.expectAgain(q.joinBuiltIn(a, 10), first, 3)

				a.Stop()
				startNode(q.Cluster, a)
				awaitCopies(q.Cluster)
				q.expectAgain(q.joinBuiltIn(a, 10), first, 3)
				powerCycle(q.Cluster, a)
				awaitCopies(q.Cluster)
				m = q.joinBuiltIn(a, 10)
				m.Reject(q.expectAgain(m, first, 3), "no")
				time.Sleep(time.Second)
				_, err := a.Parts().Groups.ReplayDeadLetters(q.T.Context(), q.key, groupinfo.Selection{})
				q.must(err)
				q.expectAgain(m, first, 1)

				file, _ := mustSave(q.Cluster, a, false)
				restored := &workQueue{Cluster: restoreIntoNew(q.T, file, pairWith()), key: q.key}
				restored.expectAgain(restored.joinBuiltIn(restored.Nodes[0], 1), first, 1)

				m = q.joinBuiltIn(killFirst(q.Cluster), 10)
				time.Sleep(time.Minute)
				m.Complete(q.expectAgain(m, first, 1))
			})
		})
	}
}

func TestBuiltInMemberHoldsFewLargeJobs(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		m := q.joinBuiltIn(b, 1000)
		q.produce(a, 1, "small")
		m.Complete(q.expectJobs(m, 1)...)
		q.declare(groupRules{Paused: true}) // so that all jobs use the credit at once
		q.produce(a, 1, numbered(strings.Repeat("x", 30_000), 60)...)
		q.declare(groupRules{})
		for done := 0; done < 60; {
			jobs := receiveAll(m)
			queue, _ := b.Parts().Queues.Info(message.SessionID{ClientID: m.ClientID()})
			if inFlight := queue.Pending + queue.Inflight; len(jobs) == 0 || inFlight > 8 {
				q.T.Fatalf("after %d jobs the member got %d, and holds %d", done, len(jobs), inFlight)
			}
			m.Complete(jobs...)
			done += len(jobs)
		}
		q.expectFigures(groupFigures{completed: 61})
	}, "max_online_bytes", "100KB")
}

func TestBuiltInMemberLearnsOfAnAckTimeout(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{AckTimeout: 10 * time.Second, DeliveryLimit: 20})
		m := q.joinBuiltIn(b, 1)
		q.produce(a, 2, "hung")
		job := q.expectJobs(m, 1)[0]
		if <-m.Done(); !errors.Is(m.Err(), worker.ErrTakenBack) {
			q.T.Errorf("the membership has ended with %v", m.Err())
		}
		m.Complete(job)
		q.expectAgain(q.joinBuiltIn(b, 1), job, 2)
		if _, err := q.Client(m.ClientID(), 5, false).Connect(a); err == nil {
			q.T.Error("a client could use the id of a built-in member")
		}
	})
}

// Both partitions use the same free place, so one job waits in the member's queue.
func TestBuiltInMemberReturnsItsSurplusAtADrain(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		q.produce(a, 2, numbered("a", 4)...)
		q.produce(b, 2, numbered("b", 4)...)
		m := q.joinBuiltIn(a, 1)
		q.expectJobs(m, 1)
		q.expectFigures(groupFigures{waiting: 6, inFlight: 2})
		m.Drain()
		q.expectFigures(groupFigures{waiting: 7, inFlight: 1})
	})
}

func TestDelayedJobKeepsItsIdentityAfterARestore(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		s.declare(groupRules{})
		s.delay(s.a, []string{"job"}, 30, 30)
		file, _ := mustSave(s.Cluster, s.a, false)
		time.Sleep(time.Minute)
		first := s.expectJobs(s.joinBuiltIn(s.b, 1), 1)[0]
		if first.ReceivedAt.Sub(s.due["job"]).Abs() > time.Second {
			s.T.Errorf("the job has the time %v, but was due at %v", first.ReceivedAt, s.due["job"])
		}
		restored := &workQueue{Cluster: restoreIntoNew(s.T, file, pairWith()), key: s.key}
		restored.expectAgain(restored.joinBuiltIn(restored.Nodes[0], 1), first, 1)
	})
}

func TestBuiltInMemberLetsOtherJobsPass(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy   string
		deferral worker.Deferral
		want     string
	}{
		"first":    {"", worker.Deferral{}, "abc"},
		"last":     {"", worker.Deferral{GoesLast: true}, "bca"},
		"pause":    {"", worker.Deferral{Pause: 7 * time.Second}, "bca"},
		"by topic": {"by_topic", worker.Deferral{GoesLast: true}, "abc"},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
				q.declare(groupRules{DeliveryLimit: 1, Policy: c.policy})
				q.produce(a, 2, "a", "b", "c")
				m, got := q.joinBuiltIn(a, 1), ""
				m.Return(q.expectJobs(m, 1)[0], c.deferral)
				for range 3 {
					job := q.expectJobs(m, 1)[0]
					got += string(job.Payload)
					m.Complete(job)
				}
				if got != c.want {
					q.T.Errorf("the order is %s, want %s", got, c.want)
				}
			})
		})
	}
}
