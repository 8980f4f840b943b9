package workers

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

const (
	// An outage lasts until a job has been refused minRefusals times, which includes two of the longest pauses. With -all, it also
	// lasts for outageTime.
	minRefusals, outageTime = 5, 30 * time.Second
	// With these pauses, the 20 attempts of the default delivery limit last for 71 seconds.
	retryDelay, maxRetryDelay = time.Second, 4 * time.Second
)

// testOutage takes down the database of workers that have reached their speed. They ask for a retry of each job until it is back.
func testOutage(t *testing.T, c testCase) {
	m := declareGroup(t, c, "", "retry-delay="+retryDelay.String(), "max-retry-delay="+maxRetryDelay.String())
	m.startWorkers(2)
	count := m.chooseCount(2, 50)
	m.publishJobs(count)
	m.awaitRecords(eventDone, count/2)

	must(t, os.WriteFile(m.outageFile, nil, 0o600))
	end := time.After(outageTime)
	m.publishJobs(m.chooseCount(4, 50))
	m.pair.awaitGroup(t, m.group, func(g *pb.Group) bool { return g.GetRetrying() > 0 })
	await(t, callInterval, func() error {
		for _, refusals := range m.listRecordsByJob(eventRefused) {
			if len(refusals) >= minRefusals {
				return nil
			}
		}
		return fmt.Errorf("no job has been refused %d times", minRefusals)
	})
	if *runsAll {
		<-end
	}
	must(t, os.Remove(m.outageFile))

	m.checkDoneOnce(m.finishWork())
	refused := m.listRecordsByJob(eventRefused)
	for job, begun := range m.listRecordsByJob(eventBegun) {
		m.checkAttempts(append(refused[job], begun...))
	}
	t.Logf("%d jobs: %d refusals", len(m.jobs), len(m.listRecords(eventRefused)))
}

// checkAttempts checks the numbers of a job's attempts, and that no pause was too short. A busy machine only makes pauses longer.
func (m *team) checkAttempts(attempts []record) {
	m.t.Helper()
	const rounding = 5 * time.Millisecond
	pause := retryDelay
	for i, r := range attempts {
		if m.library.version == 5 && r.Attempt != strconv.Itoa(i+1) {
			m.t.Errorf("attempt %d has job-attempt=%q: %v", i+1, r.Attempt, r)
		}
		if i == 0 {
			continue
		}
		if r.since(attempts[i-1]) < pause-rounding {
			m.t.Errorf("attempt %d came after %v, want at least %v: %v", i+1, r.since(attempts[i-1]), pause, r)
		}
		pause = min(2*pause, maxRetryDelay)
	}
}
