package simulation_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// eachEndOfAnOutage kills the node of a durable member that holds five jobs, and calls during. Then the node returns, or is removed.
func eachEndOfAnOutage(t *testing.T, during func(q *workQueue, member *simulation.Client), want map[byte]groupFigures) {
	t.Parallel()
	for qos, figures := range want {
		for _, isRemoved := range []bool{false, true} {
			t.Run(fmt.Sprintf("qos=%d,removed=%v", qos, isRemoved), func(t *testing.T) {
				runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
					q.declare(groupRules{Window: 8})
					member := q.join(q.newWorker("w", true, -1), a)
					q.produce(b, qos, numbered("j", 5)...)
					q.expectFigures(groupFigures{inFlight: 5})
					killFirst(q.Cluster)
					during(q, member)
					q.endOutage(isRemoved, figures)
				})
			})
		}
	}
}

func TestJobsOfAFetchedQueueEndOnce(t *testing.T) {
	eachEndOfAnOutage(t, func(q *workQueue, member *simulation.Client) {
		member.AckOnly = 0
		reconnectAll(q.Cluster, q.Nodes[1], member)
		member.End()
	}, map[byte]groupFigures{1: {completed: 5}, 2: {completed: 5}})
}

func TestJobsOutliveACleanStartOnAnotherNode(t *testing.T) {
	eachEndOfAnOutage(t, func(q *workQueue, member *simulation.Client) {
		reconnectAll(q.Cluster, q.Nodes[1], q.newWorker(member.ID, false, 0))
	}, map[byte]groupFigures{1: {waiting: 5}, 2: {dead: 5, letters: 5}})
}

// The dispatcher fails before it has deleted the jobs from its outbox, and cannot offer them to the ended session again.
func TestJobsOfAFailedDispatcherEndOnce(t *testing.T) {
	t.Parallel()
	for _, isRemoved := range []bool{false, true} {
		t.Run(fmt.Sprint("removed=", isRemoved), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				q.produce(a, 2, numbered("j", 5)...)
				time.Sleep(time.Second)
				member := q.join(q.newWorker("w", true, 0), b)
				for member.Settled() < 5 {
					time.Sleep(time.Millisecond)
				}
				a.Kill()
				time.Sleep(10 * time.Second)
				member.End()
				q.endOutage(isRemoved, groupFigures{completed: 5})
			})
		})
	}
}

// The copy of a removed node offers its outboxes again. A new session with the same id must not take them for its own.
func TestEndOfASessionOutlastsTheCopyOfARemovedNode(t *testing.T) {
	t.Parallel()
	for step := range 4 {
		bubble(t, simulation.Options{Nodes: 3}, func(c *simulation.Cluster) {
			leader, followers := splitRoles(c)
			awaitCopies(c)
			followers[0].Kill()
			connect(c, "w", 5, true, leader).End()
			time.Sleep(10*time.Second + time.Duration(step)*250*time.Millisecond)
			if err := leader.Remove(followers[0].FullName()); err != nil {
				c.T.Fatal(err)
			}
			meta := leader.Parts().Meta
			c.Await("the end is forgotten", func() error {
				if meta.View().CountTombstones() > 0 {
					return errors.New("it is still recorded")
				}
				return nil
			})
			if n := len(meta.Replicas()); n > 2 {
				c.T.Errorf("step %d: the end was forgotten while %d copies exist", step, n)
			}
		})
	}
}

// The first node has stored some jobs of the stopping node, and fails before that has deleted them.
func TestJobsThatWerePassedOnAreNotTakenBack(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		q.produce(b, 2, numbered("j", 5)...)
		q.Net.SetDelay(20 * time.Millisecond)
		heir := a.Parts()
		go func() { _ = b.Parts().Groups.PassOn(q.T.Context(), heir.Node, false) }()
		for len(heir.Groups.Reports()) == 0 || heir.Groups.Reports()[0].Waiting == 0 {
			time.Sleep(100 * time.Microsecond)
		}
		q.Net.Partition(b.Name, a.Name) // the jobs reach the copy, but the node does not learn of that
		time.Sleep(100 * time.Millisecond)
		a.Kill()
		q.Heal()
		time.Sleep(10 * time.Second)
		q.endOutage(true, groupFigures{waiting: 5})
	})
}

// endOutage starts or removes the first node.
func (q *workQueue) endOutage(isRemoved bool, want groupFigures) {
	if isRemoved {
		q.must(q.Nodes[1].GiveUp(q.Nodes[0].FullName()))
	} else {
		startNode(q.Cluster, q.Nodes[0])
		q.AwaitSettled()
	}
	time.Sleep(20 * time.Second)
	q.expectFigures(want)
}

// The node loses its power while the end of the session is on its way to the replica and to the metadata.
func TestMemberEndsAsItsNodeFails(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*workQueue, *simulation.Client){
		"disconnect":  func(_ *workQueue, m *simulation.Client) { m.End() },
		"clean start": func(q *workQueue, m *simulation.Client) { _, _ = q.newWorker(m.ID, false, 0).Connect(q.Nodes[0]) },
	} {
		for delay := time.Millisecond / 2; delay < 4*time.Millisecond; delay += time.Millisecond / 3 {
			t.Run(fmt.Sprint(name, ",", delay), func(t *testing.T) {
				runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
					q.declare(groupRules{Window: 8})
					member := q.join(q.newWorker("w", true, -1), a)
					q.produce(b, 1, numbered("j", 5)...)
					q.expectFigures(groupFigures{inFlight: 5})
					q.join(q.newWorker("other", true, 0), b)
					go end(q, member)
					time.Sleep(delay)
					a.PowerOff()
					time.Sleep(10 * time.Second)
					q.endOutage(false, groupFigures{completed: 5})
				})
			})
		}
	}
}

func TestCleanMemberFinishesItsJobsBeforeALeave(t *testing.T) {
	t.Parallel()
	o := pairWith()
	o.LeaveTimeout = time.Minute
	bubble(t, o, func(c *simulation.Cluster) {
		q, a, b := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}, c.Nodes[0], c.Nodes[1]
		q.declare(groupRules{})
		q.join(q.newWorker("w", false, 200*time.Millisecond), a)
		q.produce(a, 2, numbered("a", 50)...)
		q.produce(b, 2, numbered("b", 50)...)
		q.must(b.Leave(a.FullName()))
		q.join(q.newWorker("w", false, 0), b)
		q.expectFigures(groupFigures{completed: 100})
	})
}

// A member ends its session, and begins another one on the survivor after the tombstone of the first is gone. The dispatcher may have
// lost the answer for a completed job, and offer it again at its return.
func TestNewSessionOnASurvivorDoesNotRepeatAJob(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: pairSettings}, func(c *simulation.Cluster) {
		home, dispatcher := c.Nodes[0], c.Nodes[1]
		declareJobs(c)
		worker := connect(c, "worker", 5, true, home)
		subscribe(c, worker, "$share/g/jobs", 2)
		publish(c, connect(c, "pub", 5, true, dispatcher), "jobs", "once", 2, false)
		expect(c, worker, "once")
		worker.End()
		time.Sleep(10 * time.Second)
		dispatcher.Kill()
		connect(c, "worker", 5, true, home)
		id := message.SessionID{ClientID: "worker"}
		job := home.Parts().Groups.FormerTickets(id)[0]
		if !home.Parts().Queues.HasSeen(id, ticket.ID{Run: job.Run, Time: job.Spans.Latest()}) {
			c.T.Error("the new session would accept the job again")
		}
	})
}

// The dispatcher cannot store that a job has arrived, and its member ends. The next session of that client begins on a third node, which
// does not know the job.
func TestNewSessionOnAnotherNodeDoesNotRepeatAJob(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		home, followers := splitRoles(c)
		dispatcher, third := followers[0], followers[1]
		awaitCopies(c)
		declareJobs(c)
		publish(c, connect(c, "pub", 5, true, dispatcher), "jobs", "once", 2, false)
		worker := connect(c, "worker", 5, true, home)
		c.Net.SetDelay(20 * time.Millisecond)
		queues := home.Parts().Queues
		go func() {
			for c.T.Context().Err() == nil {
				if q, _ := queues.Info(message.SessionID{ClientID: "worker"}); q.Pending+q.Inflight > 0 {
					dispatcher.FailStore(0, 100)
					return
				}
				time.Sleep(time.Millisecond)
			}
		}()
		subscribe(c, worker, "$share/g/jobs", 2)
		expect(c, worker, "once")
		time.Sleep(time.Second)
		worker.End()
		time.Sleep(15 * time.Second)

		next := connect(c, "worker", 5, true, third)
		subscribe(c, next, "$share/g/jobs", 2)
		dispatcher.Kill()
		dispatcher.FailStore(0, 0)
		mustStart(c, dispatcher)
		expectOnly(c, next)
		if n := home.Parts().Meta.View().CountTombstones(); n > 0 {
			c.T.Errorf("%d tombstones are left", n)
		}
	})
}
