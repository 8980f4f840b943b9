package advice

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listFailingRows() []row {
	return []row{
		{kind: finding.GroupJobsFailing, way: "repair", run: func(s *site) {
			repair := s.startWorkerWithoutDatabase()
			s.find().do("Repair the workers, or the service that they need", repair)
			s.expectGoneWithin(2 * time.Minute)
		}},
		{kind: finding.GroupJobsFailing, way: "pause", run: func(s *site) {
			repair := s.startWorkerWithoutDatabase()
			a := s.find()
			a.do("mqadmin group pause name=billing", func() { s.run("mqadmin group pause name=billing") })
			time.Sleep(3 * time.Hour) // longer than the attempts of a job last
			repair()
			a.do("mqadmin group resume name=billing", func() { s.run("mqadmin group resume name=billing") })
		}},
		{kind: finding.GroupJobsFailing, way: "timeout", run: func(s *site) {
			s.run("mqadmin group set billing ack-timeout=5s")
			s.worker.Work = 8 * time.Second
			s.startWorker(s.worker, s.n2, 1)
			s.onPause = func() { s.reconnect(s.worker) }
			s.find().do("raise the ack-timeout", func() { s.run("mqadmin group set billing ack-timeout=1m") })
		}},
		{kind: finding.GroupPaused, way: "forgotten", run: func(s *site) {
			s.run("mqadmin group pause billing")
			s.startWorker(s.worker, s.n1, 2)
			time.Sleep(5 * time.Second)
			s.publishJobs(s.n2, 4)
			time.Sleep(14 * time.Minute)
			s.run("mqadmin doctor")
			time.Sleep(2 * time.Minute)
			if r := s.try("mqadmin doctor"); r.code == 0 || !strings.Contains(r.stdout, "still paused") {
				s.fail("doctor does not report the pause: %+v", r)
			}
			s.find().runCommand()
		}},
	}
}

// startWorkerWithoutDatabase starts a QoS 2 worker that asks for a retry of every job.
func (s *site) startWorkerWithoutDatabase() (repair func()) {
	var isRepaired atomic.Bool
	s.worker.Fails = func(simulation.Received) bool { return !isRepaired.Load() }
	s.startWorker(s.worker, s.n2, 2)
	return func() { isRepaired.Store(true) }
}

// reconnect starts a new process for a worker whose connection has ended.
func (s *site) reconnect(w *simulation.Client) {
	if w.Connected() == nil {
		w.Forget()
		s.connect(w, s.n2)
	}
}

// joinBuiltIn adds a member with room for ten jobs, which ends with its node.
func (s *site) joinBuiltIn() *worker.Member {
	m, err := s.n2.Parts().Workers.Join(s.t.Context(), worker.Options{Group: groupinfo.Key{Name: "billing", Filter: "jobs/#"}, Name: "test", Window: 10})
	s.check(err)
	return m
}

// sumMetric returns the samples of a metric of all nodes as one. cause selects them by that label, unless it is empty.
func (s *site) sumMetric(name, cause string) metrics.Sample {
	var samples []metrics.Sample
	for _, n := range s.cluster.Nodes {
		for _, sample := range n.Parts().Metrics.Samples() {
			if sample.Name == name && (cause == "" || sample.Labels[len(sample.Labels)-1].Value == cause) {
				samples = append(samples, sample)
			}
		}
	}
	return metrics.Aggregate(samples)[0]
}

func (s *site) findFailingJobs() (text string) {
	found, err := s.askDoctor()
	s.check(err)
	for _, a := range found {
		if a.kind == finding.GroupJobsFailing {
			return a.text
		}
	}
	return ""
}

// failingWorker is a way to fail every job. start returns what happens each second, or nil.
type failingWorker struct {
	start        func(s *site, qos byte) (eachSecond func())
	cause, words string
}

func listFailingWorkers() map[string]failingWorker {
	crash := func(s *site, qos byte) func() {
		s.worker.Work = time.Hour
		s.startWorker(s.worker, s.n2, qos)
		return func() {
			s.worker.Forget()
			time.Sleep(100 * time.Millisecond)
			s.startWorker(s.worker, s.n2, qos)
		}
	}
	crashWith := func(settings string) func(*site, byte) func() {
		return func(s *site, qos byte) func() {
			s.run("mqadmin group set billing " + settings)
			return crash(s, qos)
		}
	}
	return map[string]failingWorker{
		"retry": {func(s *site, qos byte) func() {
			s.worker.Version, s.worker.Fails = 4, func(simulation.Received) bool { return true }
			s.startWorker(s.worker, s.n2, qos)
			return nil
		}, "error", "reported an error"},
		"reason code": {func(s *site, qos byte) func() {
			s.worker.Rejects = "next"
			s.startWorker(s.worker, s.n2, qos)
			return nil
		}, "rejected", "reason code 0x80"},
		"timeout": {func(s *site, qos byte) func() {
			s.run("mqadmin group set billing ack-timeout=5s")
			s.worker.Work = time.Hour
			s.startWorker(s.worker, s.n2, qos)
			return func() { s.reconnect(s.worker) }
		}, "timeout", "exceeded the ack-timeout"},
		"crash":                 {crash, "disconnect", "lost its connection"},
		"crash, completed":      {crashWith("unconfirmed=complete"), "disconnect", "lost its connection"},
		"crash without retries": {crashWith("delivery-limit=0 retry-delay=0"), "disconnect", "lost its connection"},
		"crash of a clean session": {func(s *site, qos byte) func() {
			s.worker.Durable = false
			return crash(s, qos)
		}, "disconnect", "lost its connection"},
		"built-in member with its own delay": {func(s *site, _ byte) func() {
			m := s.joinBuiltIn()
			now, cancel := context.WithCancel(s.t.Context())
			cancel()
			return func() {
				jobs, _ := m.Receive(now, 5)
				for _, job := range jobs {
					m.Retry(job, "the database is down", queue.ChooseDelay(time.Hour))
				}
			}
		}, "error", "the database is down"},
	}
}

func TestEveryKindOfFailingWorkerIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a cluster for each kind of worker")
	}
	for name, w := range listFailingWorkers() {
		for qos, suffix := range map[byte]string{1: ", QoS 1", 2: ", QoS 2"} {
			t.Run(name+suffix, func(t *testing.T) {
				inSite(t, row{}, func(s *site) {
					eachSecond, publisher := w.start(s, qos), s.connect(s.newClient("load"), s.n1)
					for range 60 {
						publisher.Publish("jobs/a", "next", 2, false)
						if time.Sleep(time.Second); eachSecond != nil {
							eachSecond()
						}
					}
					if text := s.findFailingJobs(); !strings.Contains(text, w.words) {
						s.fail("doctor says %q, want %q", text, w.words)
					}
					if n, all := s.sumMetric("group_attempts_failed", w.cause), s.sumMetric("group_attempts_failed", ""); n.Value < 3 || n.Value != all.Value {
						s.fail("%d of %d attempts have failed with the cause %s", n.Value, all.Value, w.cause)
					}
				})
			})
		}
	}
}

func TestOrdinaryFailuresAreNotReported(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a cluster for each case")
	}
	failOn := func(s *site, payloads ...string) {
		s.worker.Fails = func(r simulation.Received) bool { return slices.Contains(payloads, r.Payload) }
	}
	for name, run := range map[string]func(*site){
		"one bad job, which comes last": func(s *site) {
			failOn(s, "job 10")
			s.startWorker(s.worker, s.n2, 2)
			time.Sleep(5 * time.Second)
			s.publishJobs(s.n1, 1)
		},
		"bad jobs among good ones, and then none": func(s *site) {
			failOn(s, "job 0", "job 1", "job 2", "job 5", "job 6")
			s.startWorker(s.worker, s.n2, 2)
			time.Sleep(5 * time.Second)
			s.publishJobs(s.n1, 1)
		},
		"a bad worker beside a good one": func(s *site) {
			s.startWorkerWithoutDatabase()
			time.Sleep(5 * time.Second)
			s.startWorker(s.newWorker("good", 2), s.n1, 2)
		},
		"a restart of all workers during long jobs": func(s *site) {
			s.run("mqadmin group set billing window=1")
			s.publishJobs(s.n1, 20)
			var workers []*simulation.Client
			for _, id := range []string{"a", "b", "c", "d"} {
				w := s.newWorker(id, 1)
				w.Work = 4 * time.Minute
				workers = append(workers, s.startWorker(w, s.n2, 1))
			}
			time.Sleep(5 * time.Minute)
			for _, w := range workers {
				w.Forget()
				time.Sleep(15 * time.Second)
				s.connect(w, s.n2)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, row{}, func(s *site) {
				run(s)
				for range 8 {
					time.Sleep(20 * time.Second)
					if text := s.findFailingJobs(); text != "" {
						s.fail("doctor says: %s", text)
					}
				}
				if s.sumMetric("group_attempts_failed", "").Value < 3 {
					s.fail("too few attempts have failed")
				}
			})
		})
	}
}

func TestTimesOfJobs(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		time.Sleep(2 * time.Minute)
		hasFailed := false
		s.worker.Work = 2 * time.Second
		s.worker.Fails = func(simulation.Received) bool {
			defer func() { hasFailed = true }()
			return !hasFailed
		}
		s.startWorker(s.worker, s.n2, 2)
		time.Sleep(time.Minute)
		for name, want := range map[string]struct {
			count       uint64
			above, upTo time.Duration
		}{
			"group_job_wait_microseconds": {10, time.Minute, 5 * time.Minute},
			"group_job_run_microseconds":  {11, time.Second, 2500 * time.Millisecond},
		} {
			d := s.sumMetric(name, "").Distribution
			isRight := d.Count == want.count && slices.Contains(d.Buckets, metrics.Bucket{Bound: want.above.Microseconds()}) &&
				slices.Contains(d.Buckets, metrics.Bucket{Bound: want.upTo.Microseconds(), Count: want.count})
			if !isRight {
				s.fail("%s is %+v, want %+v", name, d, want)
			}
		}
		if n := s.sumMetric("group_attempts_failed", "").Value; n != 1 {
			s.fail("%d attempts have failed, want 1", n)
		}
	})
}

// The jobs of a sink wait in its member during an outage, and are not charged for its tries.
func TestTriesDuringAnOutageAreMeasured(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		const tries = 6
		m, pacer := s.joinBuiltIn(), worker.NewPacer(1)
		pacer.Attach(m)
		time.Sleep(time.Minute)
		jobs, err := m.Receive(t.Context(), 10)
		s.check(err)
		pacer.Add(jobs)
		for range tries {
			time.Sleep(time.Minute)
			a := pacer.Begin(worker.Limit{Jobs: 1})
			time.Sleep(2 * time.Second)
			pacer.Finish(a, []blame.Outcome{{Verdict: blame.Unavailable, Err: errors.New("no connection"), IsUnsent: true}})
		}
		time.Sleep(5 * time.Second)
		failed, run := s.sumMetric("group_attempts_failed", "error").Value, s.sumMetric("group_job_run_microseconds", "").Distribution
		if failed != tries || run.Count != tries || run.Sum != (tries*2*time.Second).Microseconds() {
			s.fail("%d attempts have failed, and their times are %+v", failed, run)
		}
	})
}
