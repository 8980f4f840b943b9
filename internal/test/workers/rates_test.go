package workers

import (
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"
)

var measuresRates = flag.Bool("rates", false, "measure the rate of a worker with slow links and disks; needs an idle machine")

// TestSystemRates compares the adaptive window with fixed ones. Its results are in docs/guides/sizing.md.
func TestSystemRates(t *testing.T) {
	if !*measuresRates {
		t.Skip("needs -rates")
	}
	runtimes := findRuntimes(t)
	runtimes.skipIfMissing(t, python)
	for _, roundTrip := range []time.Duration{0, 20 * time.Millisecond, 80 * time.Millisecond} {
		for _, sync := range []time.Duration{0, 10 * time.Millisecond, 30 * time.Millisecond} {
			t.Run(fmt.Sprintf("link=%v,sync=%v", roundTrip, sync), func(t *testing.T) {
				h := hardware{roundTrip, sync}
				pair := installPair(t, h.configureNode(t, "n1"), h.configureNode(t, "n2"))
				for _, qos := range []byte{1, 2} {
					compareWindows(t, testCase{number: int(qos), library: libraries[0], qos: qos, isDurable: true, pair: pair, runtimes: runtimes})
				}
			})
		}
	}
}

func compareWindows(t *testing.T, c testCase) {
	const minShare, instantJobs, slowJobs = 0.7, 12_000, 30
	adaptive := measureRate(t, c, 0, instantJobs)
	// The second window is the pair's max_inflight_messages, so a larger one has no effect.
	fixed := []float64{measureRate(t, c, 256, instantJobs/2), measureRate(t, c, 1000, instantJobs)}
	share := adaptive / slices.Max(fixed)
	c.jobTime = 150 * time.Millisecond
	t.Logf("QoS %d: %.0f jobs a second, %.0f %% of the best rate with a fixed window %.0f; %.1f with jobs of %v",
		c.qos, adaptive, 100*share, fixed, measureRate(t, c, 0, slowJobs), c.jobTime)
	if share < minShare {
		t.Errorf("QoS %d: the adaptive window must reach %.0f %%", c.qos, 100*minShare)
	}
}

// measureRate lets a new worker on one node complete a backlog on the other. It returns the jobs per second without the first third,
// during which the window grows.
func measureRate(t *testing.T, c testCase, window, jobs int) float64 {
	m := declareGroup(t, c, fmt.Sprintf("-%d-%v", window, c.jobTime), fmt.Sprint("window=", window))
	publishThrough(t, c.pair.producers[:1], 2000, m.group, c.qos, m.addJobs(jobs))
	m.launchWorker(m.group, 1)
	c.pair.awaitEmpty(t, m.group, jobs)
	m.stopWorkers(syscall.SIGTERM, m.workers...)
	m.checkDoneOnce(nil)
	done := m.listRecords(eventDone)[jobs/3-1:]
	return float64(len(done)-1) / done[len(done)-1].since(done[0]).Seconds()
}
