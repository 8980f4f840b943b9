package workers

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

var steadyTime = flag.Duration("steady", 0, "run a work queue under a steady load for this long")

const (
	steadyRate          = 200 // jobs per second, half of them through each node
	steadyDeliveryLimit = 4
	// A run consists of steps, each of which replaces one worker.
	steadySteps = 80
	// One node restarts early and the other late, so that both run for long in between. A restart would hide a leak.
	firstRestart, secondRestart = 4, 74
	// The costs of two periods are compared, which begin at these steps. The caches fill before the first.
	earlyPeriod, latePeriod, periodSteps = 24, 56, 16
	// minLevelTime is the length of the shortest run whose costs are judged.
	minLevelTime = 20 * time.Minute
)

// TestSystemSteadyWork runs QoS 2 jobs through a pair while attempts fail, and workers and nodes restart.
func TestSystemSteadyWork(t *testing.T) {
	if *steadyTime == 0 {
		t.Skip("needs -steady")
	}
	c := testCase{library: libraries[0], qos: 2, isDurable: true, jobTime: fastJob, runtimes: findRuntimes(t)}
	c.runtimes.skipIfMissing(t, python)
	c.pair = startPair(t)
	m := declareGroup(t, c, "", "retry-delay=1s", fmt.Sprint("delivery-limit=", steadyDeliveryLimit))
	m.failureShare = 0.1
	m.startWorkers(4)
	producers := []*process{m.startProducer(0), m.startProducer(1)}

	var samples []usage
	began := time.Now()
	for step := range steadySteps {
		time.Sleep(time.Until(began.Add(*steadyTime * time.Duration(step) / steadySteps)))
		samples = append(samples, m.measureUsage())
		t.Logf("step %d: %v", step, samples[step])
		m.replaceOldestWorker(step)
		if node := slices.Index([]int{firstRestart, secondRestart}, step); node >= 0 {
			m.pair.restartNode(t, node)
		}
	}
	for _, p := range producers {
		p.awaitExit()
	}

	letters := m.finishWork()
	m.checkRuns(letters)
	m.checkReasons(letters)
	compareCosts(t, samples[earlyPeriod:][:periodSteps+1], samples[latePeriod:][:periodSteps+1])
}

func (m *team) startProducer(node int) *process {
	const rate = steadyRate / 2
	jobs := m.addJobs(int(steadyTime.Seconds() * rate))
	args := []string{m.pair.nodes[node].MQTT, m.group, jobs[0], fmt.Sprint(len(jobs)), fmt.Sprint(rate)}
	return startProcess(m.t, m.runtimes.newCommand(m.t, m.pair, python, "testdata/producer.py", args...))
}

// replaceOldestWorker kills every third worker, and moves the sessions to the other node in every second round of four.
func (m *team) replaceOldestWorker(step int) {
	w, signal := m.listRunning()[0], syscall.SIGTERM
	if step%3 == 0 {
		signal = syscall.SIGKILL
	}
	m.stopWorkers(signal, w)
	m.startSuccessor(w, (w.node+step/4)%2)
}

func (p *pair) restartNode(t *testing.T, node int) {
	t.Helper()
	must(t, p.nodes[node].Stop(patience))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, p.nodes[node].Start(ctx))
	p.awaitCopies(t)
}

// checkReasons keeps a broker from passing by giving up its jobs. A dead letter needs an interrupted exchange or failed attempts.
func (m *team) checkReasons(letters []*pb.GroupJob) {
	done, refused := m.listRecordsByJob(eventDone), m.listRecordsByJob(eventRefused)
	reasons, doneAndDead := map[string]int{}, 0
	for _, letter := range letters {
		job, reason := letter.GetPayload(), letter.GetReason()
		reasons[reason]++
		doneAndDead += len(done[string(job)])
		hasFailed := reason == "delivery_limit" && len(refused[string(job)]) >= steadyDeliveryLimit-1 // a stop also uses an attempt
		if !hasFailed && reason != "unconfirmed" {
			m.t.Errorf("unexpected dead letter after %d refusals: %v", len(refused[string(job)]), letter)
		}
	}
	const maxPerStop = 10 // on average; a worker that keeps up holds far less than its window
	if reasons["unconfirmed"] > maxPerStop*steadySteps {
		m.t.Errorf("%d stops of workers have interrupted %d jobs", steadySteps, reasons["unconfirmed"])
	}
	m.t.Logf("%d jobs: %d done, %d refusals, dead letters %v, of which %d were done",
		len(m.jobs), len(done), len(m.listRecords(eventRefused)), reasons, doneAndDead)
}
