package advice

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listGroupRows() []row {
	return slices.Concat(listWorkerRows(), listFailingRows(), listLimitRows(), listTrendRows(), listRetiredRows())
}

func listWorkerRows() []row {
	return []row{
		{kind: finding.GroupNoMembers, run: func(s *site) {
			s.find().do(fmt.Sprintf("Start a worker that subscribes to %q", groupFilter), func() { s.startWorker(s.worker, s.n2, 2) })
		}},
		{kind: finding.GroupPaused, run: func(s *site) {
			s.run("mqadmin group pause billing")
			s.startWorker(s.worker, s.n1, 2)
			s.find().runCommand()
		}},
		{kind: finding.GroupStalled, way: "QoS 1", run: func(s *site) {
			s.startHungWorker(1)
			s.find().runCommand()
		}},
		{kind: finding.GroupStalled, way: "QoS 2", run: func(s *site) {
			hung := s.startHungWorker(2)
			a := s.find()
			a.runCommand()
			a.do("restart the worker", func() { s.restartWorker(hung) })
			a.do("dead letters, which you can replay", func() { s.run("mqadmin dead-letter replay billing") })
		}},
		{kind: finding.GroupStalled, way: "offline", run: func(s *site) {
			s.startHungWorker(2).Forget()
			a := s.find()
			a.expectWords("The worker is offline")
			a.runCommand()
			a.do("dead letters, which you can replay", func() { s.run("mqadmin dead-letter replay billing") })
		}},
		{kind: finding.GroupQoS0, run: func(s *site) {
			s.startWorker(s.worker, s.n1, 0)
			s.find().do("Subscribe with QoS 1 or 2", func() { s.check(s.worker.Subscribe(groupFilter, 2)) })
			s.publishJobs(s.n2, 3)
		}},
		{kind: finding.GroupUnconfirmed, nodes: 1, run: runUnconfirmed},
		{kind: finding.GroupDeadLetters, run: func(s *site) {
			s.startFailingWorker(1)
			a := s.find()
			a.do("mqadmin dead-letter show group=billing", func() { s.expectOutput("mqadmin dead-letter show", "delivery_limit") })
			a.runCommand()
		}},
		{kind: finding.GroupDeadLetters, way: "reconnect", run: runReconnect},
		{kind: finding.GroupRetrying, run: func(s *site) {
			s.run("mqadmin group set billing retry-delay=20s")
			hasFailed := false
			s.worker.Fails = func(simulation.Received) bool {
				defer func() { hasFailed = true }()
				return !hasFailed
			}
			s.startWorker(s.worker, s.n1, 2)
			s.find().wait("The group will retry 1 failed job")
		}},
		{kind: finding.GroupHeld, way: "start", run: func(s *site) {
			s.startOnlyFirstStopped()
			s.find().do("Start "+s.n2.FullName(), func() { s.start(s.n2) })
		}},
		{kind: finding.GroupHeld, way: "release", run: func(s *site) {
			s.startOnlyFirstStopped()
			s.find().do("mqadmin node release-held", func() { s.run("mqadmin node release-held") })
			s.expectGoneWithin(time.Minute)
			s.start(s.n2)
		}},
		{kind: finding.WorkHeld, run: func(s *site) {
			s.startOnlyFirstStopped()
			s.find().runCommand()
			s.expectGoneWithin(time.Minute)
			s.start(s.n2)
		}},
	}
}

// runUnconfirmed is the one row that loses a job, because that loss is its condition. The advice prevents the next one.
func runUnconfirmed(s *site) {
	interruptJob := func() string {
		hung := s.startHungWorker(2)
		s.restartWorker(hung)
		s.leave(hung)
		return hung.Got()[0].Payload
	}
	s.run("mqadmin group set billing unconfirmed=complete")
	lost := interruptJob()
	s.jobs = slices.DeleteFunc(s.jobs, func(job *simulation.Sending) bool { return job.Payload == lost })
	s.find().runCommand()
	s.publishJobs(s.n1, 3)
	interruptJob()
	s.expectOutput("mqadmin dead-letter show billing", "unconfirmed")
	s.run("mqadmin dead-letter replay billing")
	s.isRemarkLeft = true
}

// runReconnect makes a dead letter of a job that was done, and one of a job that was not. The advice must replay only the second.
func runReconnect(s *site) {
	s.run("mqadmin group set billing unconfirmed=dead")
	s.worker.Work = time.Second
	s.awaitJob(s.startWorker(s.worker, s.n1, 2))
	s.worker.Work = 0
	s.connect(s.worker, s.n2)
	s.expectJobsDone()
	s.leave(s.worker)

	deaf := s.newWorker("deaf", 2)
	deaf.AckOnly = -1
	s.startWorker(deaf, s.n1, 2)
	s.publishJobs(s.n1, 1)
	time.Sleep(time.Second)
	deaf.Drop()
	time.Sleep(time.Second)

	a := s.find()
	a.expectWords("outcome=completed were done")
	a.runCommand()
	a.do("those with outcome=unknown", func() { s.run("mqadmin dead-letter replay billing outcome=unknown --must-change") })
	s.expectJobsDone()
	if done := s.worker.Done(); len(done) != len(s.jobs) {
		s.fail("of %d jobs, the worker has done %q", len(s.jobs), done)
	}
	a.do("delete or replay them", func() { s.run("mqadmin dead-letter delete billing outcome=completed --yes --must-change") })
}

func listLimitRows() []row {
	fewDeadLetters := map[string]string{"max_dead_letters": "2"}
	return []row{
		{kind: finding.GroupFull, way: "add workers", run: func(s *site) {
			s.fillGroup()
			s.find().do("Add workers", func() { s.startWorker(s.worker, s.n2, 2) })
			s.publishJobs(s.n1, 3)
		}},
		{kind: finding.GroupFull, way: "raise", run: func(s *site) {
			s.fillGroup()
			s.find().do("raise the limit", func() { s.run("mqadmin group set billing max-messages=100") })
			s.publishJobs(s.n1, 3)
			s.expectGone()
		}},
		{kind: finding.GroupDeadLettersFull, way: "replay", nodes: 1, settings: fewDeadLetters, run: func(s *site) {
			s.startFailingWorker(2)
			s.find().runCommand()
		}},
		{kind: finding.GroupDeadLettersFull, way: "raise", nodes: 1, settings: fewDeadLetters, run: func(s *site) {
			s.startFailingWorker(2)
			s.find().do("Raise max_dead_letters", func() { s.run("mqadmin set max_dead_letters=100") })
			s.expectGone()
			s.run("mqadmin dead-letter replay billing")
		}},
		{kind: finding.GroupLookAheadFull, nodes: 1, settings: map[string]string{"shared_subscription_look_ahead": "2"}, run: func(s *site) {
			s.run("mqadmin group set billing policy=by_topic window=1")
			slow := s.newWorker("slow", 2)
			slow.Work = time.Minute
			s.awaitJob(s.startWorker(slow, s.n1, 2))
			s.startWorker(s.worker, s.n1, 2)
			other := s.sendJob(s.connect(s.newClient("other"), s.n1), "jobs/b")
			s.find().do("Raise shared_subscription_look_ahead", func() { s.run("mqadmin set shared_subscription_look_ahead=100") })
			s.expectGoneWithin(5 * time.Second)
			if time.Sleep(time.Second); !slices.Contains(s.worker.Done(), other.Payload) {
				s.fail("the job of the other topic is still waiting")
			}
		}},
		{kind: finding.GroupPublishing, nodes: 1, run: func(s *site) {
			s.run("mqadmin group add name=next topic=results max-messages=1")
			s.worker.Work = 20 * time.Second
			s.startWorker(s.worker, s.n1, 2)
			time.Sleep(100 * time.Millisecond)
			results := []*simulation.Sending{s.worker.Publish("results", "1", 1, false), s.worker.Publish("results", "2", 1, false)}
			a := s.find()
			a.do("Look for the full group", func() { s.expectOutput("mqadmin group show", "full") })
			next := s.connect(s.newClient("next"), s.n1)
			a.do("add workers to it", func() { s.check(next.Subscribe("$share/next/results", 1)) })
			for _, result := range results {
				s.awaitAccepted(result)
			}
			if time.Sleep(time.Second); len(next.Done()) != len(results) {
				s.fail("the next stage has done %q", next.Done())
			}
		}},
	}
}

func listTrendRows() []row {
	return []row{
		{kind: finding.GroupGrowing, run: func(s *site) {
			s.worker.Work = time.Second
			s.startWorker(s.worker, s.n1, 2)
			stop := s.startLoad(350 * time.Millisecond)
			defer stop()
			time.Sleep(30 * time.Second)
			a := s.find()
			a.do("more workers of this speed", func() {
				missing, err := strconv.Atoi(regexp.MustCompile(`\d+`).FindString(a.help))
				s.check(err)
				for i := range missing {
					w := s.newWorker(fmt.Sprint("worker ", i), 2)
					w.Work = s.worker.Work
					s.startWorker(w, s.n2, 2)
				}
			})
			s.expectGone() // while the load lasts
		}},
		{kind: finding.GroupGrowing, way: "window", run: func(s *site) {
			s.worker.Flush = 2 * time.Second
			s.startWorker(s.worker, s.n1, 2)
			stop := s.startLoad(350 * time.Millisecond)
			defer stop()
			time.Sleep(15 * time.Second)
			s.find().do("mqadmin group set name=billing topic='jobs/#' window=...", func() { s.run("mqadmin group set billing window=20") })
			s.expectGone() // while the load lasts
		}},
		{kind: finding.GroupWindowLimited, way: "client", nodes: 1, run: func(s *site) {
			s.run("mqadmin group set billing window=50")
			s.startWorker(s.worker, s.n1, 2)
			s.find().do("Raise the Receive Maximum", func() {
				s.leave(s.worker)
				s.worker.Window = 50
				s.startWorker(s.worker, s.n1, 2)
			})
		}},
		{kind: finding.GroupWindowLimited, way: "operator", nodes: 1, settings: map[string]string{"max_inflight_messages": "10"}, run: func(s *site) {
			s.run("mqadmin group set billing window=50")
			s.worker.Version = 4
			s.startWorker(s.worker, s.n1, 2)
			a := s.find()
			a.expectWords("only 10 jobs at a time, because of the setting max_inflight_messages")
			a.do("Raise that setting, and reconnect the worker", func() {
				s.run("mqadmin set max_inflight_messages=50")
				s.leave(s.worker)
				s.startWorker(s.worker, s.n1, 2)
			})
		}},
		{kind: finding.GroupShrinking, nodes: 1, run: func(s *site) {
			s.publishJobs(s.n1, 40)
			time.Sleep(time.Minute) // the rates must not include that burst
			s.worker.Work = time.Second
			s.startWorker(s.worker, s.n1, 2)
			s.find().wait("will be empty in")
		}},
		{kind: finding.GroupSteady, nodes: 1, run: func(s *site) {
			s.startWorker(s.worker, s.n1, 2)
			stop := s.startLoad(time.Second)
			defer stop()
			time.Sleep(30 * time.Second)
			s.find().wait("No job is waiting")
		}},
		{kind: finding.GroupIdle, nodes: 1, run: func(s *site) {
			s.expectJobsDone()
			s.find().wait("The group is idle")
			s.publishJobs(s.n1, 3)
		}},
	}
}

func (s *site) expectOutput(line, want string) {
	s.t.Helper()
	advice{o: s.operator, command: line}.look(want)
}

// expectGoneWithin is for findings that would also go away by themselves, but later.
func (s *site) expectGoneWithin(limit time.Duration) {
	s.t.Helper()
	s.limit = limit
	s.expectGone()
	s.limit = patience
}

// startHungWorker returns a worker that hangs in its first job.
func (s *site) startHungWorker(qos byte) *simulation.Client {
	w := s.newWorker("hung", qos)
	w.Work = 24 * time.Hour
	s.awaitJob(s.startWorker(w, s.cluster.Nodes[len(s.cluster.Nodes)-1], qos))
	return w
}

func (s *site) awaitJob(w *simulation.Client) {
	s.await("the worker has a job", func() error {
		if len(w.Got()) == 0 {
			return fmt.Errorf("%s has none", w.ID)
		}
		return nil
	})
}

// restartWorker kills a worker, and resumes its session in a process that works.
func (s *site) restartWorker(w *simulation.Client) {
	w.Forget()
	w.Work = 0
	s.connect(w, s.n1)
}

// startFailingWorker turns the first jobs into dead letters. The worker does not fail again, as if the cause had been fixed.
func (s *site) startFailingWorker(failures int) {
	s.run("mqadmin group set billing delivery-limit=1")
	s.worker.Fails = func(simulation.Received) bool {
		failures--
		return failures >= 0
	}
	s.startWorker(s.worker, s.n1, 2)
}

func (s *site) fillGroup() {
	s.run("mqadmin group set billing max-messages=10")
	s.publishJobs(s.n1, 5)
}

// startOnlyFirstStopped stops both nodes, and starts the one that cannot know what the other did afterwards.
func (s *site) startOnlyFirstStopped() {
	s.n1.Stop()
	time.Sleep(5 * time.Second)
	s.n2.Stop()
	s.start(s.n1)
	s.startWorker(s.worker, s.n1, 2)
}

// startLoad publishes a job at each interval until stop is called. Meanwhile the row must not publish or check jobs.
func (s *site) startLoad(interval time.Duration) (stop func()) {
	publisher := s.connect(s.newClient("load"), s.n1)
	stopped, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-time.After(interval):
				s.sendJob(publisher, "jobs/a")
			case <-stopped:
				return
			}
		}
	}()
	return func() {
		close(stopped)
		<-done
		s.leave(publisher)
	}
}
