package workers

import (
	"syscall"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func testDeployments(t *testing.T, c testCase) { testRestarts(t, c, syscall.SIGTERM) }

func testKills(t *testing.T, c testCase) { testRestarts(t, c, syscall.SIGKILL) }

// testRestarts replaces workers in the middle of their work: one on the same node, one on the other node, and then both at once.
func testRestarts(t *testing.T, c testCase, signal syscall.Signal) {
	m := declareGroup(t, c, "")
	m.startWorkers(2)

	busy := m.awaitBusyWorker()
	m.stopWorkers(signal, busy)
	m.startSuccessor(busy, busy.node)

	busy = m.awaitBusyWorker()
	m.stopWorkers(signal, busy)
	m.startSuccessor(busy, 1-busy.node)

	m.awaitBusyWorker()
	both := m.listRunning()
	m.stopWorkers(signal, both...)
	for i, w := range both {
		m.startSuccessor(w, i)
	}

	if c.isDurable { // only some cases change the users and rules while jobs are open
		must(t, m.pair.cluster.ChangeAccounts(t.Context(), m.pair.nodes[0]))
	}

	letters := m.finishWork()
	m.checkRuns(letters)
	m.checkDeadLetters(letters)
	t.Logf("%d jobs: %d begun, %d done, %d dead letters", len(m.jobs), len(m.listRecords(eventBegun)), len(m.listRecords(eventDone)), len(letters))
}

// awaitBusyWorker publishes jobs, and returns a worker that has just begun one. Earlier jobs have let the windows grow by then.
func (m *team) awaitBusyWorker() *worker {
	m.t.Helper()
	begun := len(m.listRecords(eventBegun))
	count := m.chooseCount(5, 140)

	// Fast workers would keep up with the producer, and hold no jobs when they are stopped.
	m.pair.setPaused(m.t, m.group, true)
	m.publishJobs(count)
	m.pair.setPaused(m.t, m.group, false)
	return m.awaitRecords(eventBegun, begun+count/2+1).worker
}

// checkRuns allows a job to be both done and a dead letter, because a worker can end between its work and its acknowledgement.
func (m *team) checkRuns(letters []*pb.GroupJob) {
	m.t.Helper()
	dead := map[string]int{}
	for _, letter := range letters {
		dead[string(letter.GetPayload())]++
	}
	done := m.listRecordsByJob(eventDone)
	for _, job := range m.jobs {
		runs := done[job]
		switch {
		case len(runs) == 0 && dead[job] == 0:
			m.t.Errorf("job %s is lost: it was not done, and is not a dead letter; begun: %v", job, m.listRecordsByJob(eventBegun)[job])
		case dead[job] > 1:
			m.t.Errorf("job %s has %d dead letters", job, dead[job])
		case m.qos == 2 && len(runs) > 1:
			m.t.Errorf("job %s was done %d times at QoS 2: %v", job, len(runs), runs)
		}
	}
}

func (m *team) checkDeadLetters(letters []*pb.GroupJob) {
	m.t.Helper()
	reason := "session_ended"
	if m.isDurable {
		reason = "unconfirmed"
	}
	left := map[*worker][]string{}
	for _, letter := range letters {
		w := m.findCause(letter)
		if m.qos == 1 || w == nil || letter.GetReason() != reason {
			m.t.Errorf("unexpected dead letter: %v", letter)
			continue
		}
		left[w] = append(left[w], string(letter.GetPayload()))
	}
	most := 1
	if m.library.language == golang { // it works before its PUBREC, so the broker tries with a second job whether it acknowledges in batches
		most = 2
	}
	for w, jobs := range left {
		if m.jobTime == slowJob && len(jobs) > most {
			m.t.Errorf("one process of the slow worker %s has left the dead letters %v; it had begun %v", w.clientID, jobs, w.listRecords(eventBegun))
		}
	}
}

// findCause returns the last process of the dead letter's member that was stopped before the job died, or nil.
func (m *team) findCause(letter *pb.GroupJob) (cause *worker) {
	for _, w := range m.workers {
		if w.clientID == letter.GetMember() && !w.stoppedAt.After(letter.GetDeadAt().AsTime()) {
			cause = w
		}
	}
	return cause
}
