package workers

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const (
	teamSize, minSpeedup = 8, 7
	// rounds is the fair share of each worker. With 12, one further round is tolerated, and two are not.
	rounds = 12
)

// testSpeedup runs a single worker and eight workers at the same time, so that other load on the machine slows both groups.
func testSpeedup(t *testing.T, c testCase) {
	one, eight := declareGroup(t, c, "-one"), declareGroup(t, c, "-eight")
	one.startWorkers(1)
	eight.startWorkers(teamSize)
	one.publishJobs(rounds + 2) // it must not finish first, or it would miss a stall
	eight.publishJobs(teamSize * rounds)
	eight.checkDoneOnce(eight.finishWork())
	one.checkDoneOnce(one.finishWork())
	if t.Failed() {
		return
	}
	checkSpeedup(t, one, eight)
}

// checkSpeedup judges by rounds and by time. A busy machine delays the two groups unequally, so the eight workers get an allowance
// of twice the time that the single worker has lost. It is a fraction of a second on an idle machine.
func checkSpeedup(t *testing.T, one, eight *team) {
	t.Helper()
	var shares []int
	for _, w := range eight.workers {
		shares = append(shares, len(w.listRecords(eventDone)))
	}
	allowance := 2 * (one.measureElapsedTime() - time.Duration(len(one.jobs))*slowJob)
	// alone is the time that the single worker would need for the jobs of the eight.
	alone := one.measureElapsedTime() * time.Duration(len(eight.jobs)) / time.Duration(len(one.jobs))
	together := eight.measureElapsedTime()
	byRounds := float64(len(eight.jobs)) / float64(slices.Max(shares))
	t.Logf("speed-up: %.2f by time, %.2f by rounds; shares %v, allowance %v",
		alone.Seconds()/together.Seconds(), byRounds, shares, allowance.Round(time.Millisecond))

	maxShare := len(eight.jobs)/minSpeedup + int(allowance/slowJob)
	if slices.Max(shares) > maxShare {
		t.Errorf("a worker has done more than %d jobs", maxShare)
	}
	atOnce := eight.countMostAtOnce()
	if atOnce != teamSize {
		t.Errorf("at most %d of %d workers worked at the same time", atOnce, teamSize)
	}
	if together > alone/minSpeedup+allowance {
		t.Errorf("%d workers must be at least %d times as fast as one", teamSize, minSpeedup)
	}
	if t.Failed() {
		eight.logTimeline()
	}
}

// logTimeline shows when each worker began each job, to tell a stall of the machine from a worker that the broker left idle.
func (m *team) logTimeline() {
	first := m.listRecords(eventBegun)[0]
	for _, w := range m.workers {
		var starts []string
		for _, r := range w.listRecords(eventBegun) {
			starts = append(starts, fmt.Sprintf("%s@%.1f", r.Job, r.since(first).Seconds()))
		}
		m.t.Logf("%s on n%d: %v", w.clientID, w.node+1, starts)
	}
}

// measureElapsedTime returns the time from the start of the first job to the end of the last one.
func (m *team) measureElapsedTime() time.Duration {
	done := m.listRecords(eventDone)
	return done[len(done)-1].since(m.listRecords(eventBegun)[0])
}

// countMostAtOnce returns the largest number of jobs that were begun and not yet done at one moment.
func (m *team) countMostAtOnce() (most int) {
	done := m.listRecords(eventDone)
	finished := 0
	for i, begun := range m.listRecords(eventBegun) {
		for finished < len(done) && done[finished].Millis <= begun.Millis {
			finished++
		}
		most = max(most, i+1-finished)
	}
	return most
}
