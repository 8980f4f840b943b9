package workers

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
)

// workerSpec is the argument of a worker program, in JSON.
type workerSpec struct {
	Address, ClientID, Filter string
	Version                   int    // 4 for MQTT 3.1.1, or 5
	Loop                      string // of Paho for Python
	QoS                       byte
	IsDurable                 bool
	JobMillis                 int64
	// OutageFile exists while the workers' database is down.
	OutageFile string
	// FailureShare is the probability with which an attempt fails. Only the worker in Python uses it.
	FailureShare float64
}

const (
	eventReady   = "ready"   // the worker has subscribed
	eventBegun   = "begun"   // it has started on a job
	eventDone    = "done"    // it has finished the job, and the library has not acknowledged it yet
	eventRefused = "refused" // it is about to ask for a retry
	eventDropped = "dropped" // its node has ended the connection
)

// record is a line that a worker prints, in JSON.
type record struct {
	Event    string
	Millis   float64 // Unix time
	Job      string
	PacketID uint16
	IsDup    bool
	Attempt  string // the user property job-attempt

	worker *worker
}

func (r record) String() string {
	return fmt.Sprintf("{%s %s by %s (process %d) at %.0f, packet %d, dup %v}",
		r.Job, r.Event, r.worker.clientID, r.worker.cmd.Process.Pid, r.Millis, r.PacketID, r.IsDup)
}

func (r record) since(earlier record) time.Duration {
	return time.Duration((r.Millis - earlier.Millis) * float64(time.Millisecond))
}

// worker is one process. Its successor has the same client id.
type worker struct {
	*process
	clientID  string
	node      int
	records   []record
	startedAt time.Time
	stoppedAt time.Time // zero while it runs
}

// listRecords returns the records of one event, the oldest first.
func (w *worker) listRecords(event string) []record {
	for _, line := range w.listLines(len(w.records)) {
		r := record{worker: w}
		must(w.t, json.Unmarshal([]byte(line), &r))
		w.records = append(w.records, r)
	}
	return slices.DeleteFunc(slices.Clone(w.records), func(r record) bool { return r.Event != event })
}

// team is a declared group with its jobs and all workers that it has had.
type team struct {
	t *testing.T
	testCase
	group        string
	outageFile   string
	failureShare float64
	jobs         []string
	workers      []*worker
}

func declareGroup(t *testing.T, c testCase, suffix string, settings ...string) *team {
	t.Helper()
	m := &team{t: t, testCase: c, group: fmt.Sprint("g", c.number, suffix), outageFile: filepath.Join(t.TempDir(), "outage")}
	m.pair.runAdmin(t, installation.AddGroup(m.group, m.group, settings...).Args...)
	return m
}

// launchWorker returns when the worker has subscribed. The caller holds a token of runtimes.starting.
func (m *team) launchWorker(clientID string, node int) {
	m.t.Helper()
	spec, err := json.Marshal(workerSpec{
		Address: m.pair.nodes[node].MQTT, ClientID: clientID, Filter: "$share/" + m.group + "/" + m.group,
		Version: m.library.version, Loop: m.library.loop, QoS: m.qos, IsDurable: m.isDurable,
		JobMillis: m.jobTime.Milliseconds(), OutageFile: m.outageFile, FailureShare: m.failureShare,
	})
	must(m.t, err)
	cmd := m.runtimes.newCommand(m.t, m.pair, m.library.language, m.library.file, string(spec))
	w := &worker{startedAt: time.Now(), process: startProcess(m.t, cmd), clientID: clientID, node: node}
	m.workers = append(m.workers, w)
	await(m.t, 50*time.Millisecond, func() error {
		if len(w.listRecords(eventReady)) == 0 {
			return fmt.Errorf("%s has not subscribed", clientID)
		}
		return nil
	})
}

// startWorkers starts workers on both nodes in turn.
func (m *team) startWorkers(count int) {
	m.t.Helper()
	m.runtimes.starting <- struct{}{}
	defer func() { <-m.runtimes.starting }()
	for i := range count {
		m.launchWorker(fmt.Sprint(m.group, "-", i), i%2)
	}
}

// startSuccessor starts a process with the client id of a stopped one.
func (m *team) startSuccessor(w *worker, node int) {
	m.t.Helper()
	m.runtimes.starting <- struct{}{}
	defer func() { <-m.runtimes.starting }()
	m.launchWorker(w.clientID, node)
}

func (m *team) listRunning() []*worker {
	return slices.DeleteFunc(slices.Clone(m.workers), func(w *worker) bool { return !w.stoppedAt.IsZero() })
}

func (m *team) stopWorkers(signal syscall.Signal, workers ...*worker) {
	m.t.Helper()
	for _, w := range workers {
		w.stoppedAt = time.Now()
		w.sendSignal(signal)
	}
	for _, w := range workers {
		w.awaitExit()
		for _, r := range w.listRecords(eventDropped) {
			if r.Millis < float64(w.stoppedAt.UnixMilli()) {
				m.pair.cluster.CheckDisconnect(w.clientID, m.pair.nodes[w.node].MQTT, w.startedAt, errors.New(r.String()))
			}
		}
	}
}

func (m *team) publishJobs(count int) {
	m.t.Helper()
	m.pair.publishJobs(m.t, m.group, m.qos, m.addJobs(count)...)
}

// addJobs returns the payloads of further jobs, which the caller publishes.
func (m *team) addJobs(count int) []string {
	first := len(m.jobs)
	for i := range count {
		m.jobs = append(m.jobs, strconv.Itoa(first+i))
	}
	return m.jobs[first:]
}

// listRecords returns the records of all workers for one event, the oldest first.
func (m *team) listRecords(event string) (records []record) {
	for _, w := range m.workers {
		records = append(records, w.listRecords(event)...)
	}
	slices.SortStableFunc(records, func(a, b record) int { return cmp.Compare(a.Millis, b.Millis) })
	return records
}

func (m *team) listRecordsByJob(event string) map[string][]record {
	byJob := map[string][]record{}
	for _, r := range m.listRecords(event) {
		byJob[r.Job] = append(byJob[r.Job], r)
	}
	return byJob
}

// awaitRecords waits for a number of records, and returns the newest.
func (m *team) awaitRecords(event string, count int) (newest record) {
	m.t.Helper()
	await(m.t, 50*time.Millisecond, func() error {
		records := m.listRecords(event)
		if len(records) < count {
			return fmt.Errorf("the workers have reported %q %d times, want %d", event, len(records), count)
		}
		newest = records[len(records)-1]
		return nil
	})
	return newest
}

// finishWork waits until the group is empty, stops the workers so that their records are complete, and returns the dead letters.
func (m *team) finishWork() []*pb.GroupJob {
	m.t.Helper()
	g := m.pair.awaitEmpty(m.t, m.group, len(m.jobs))
	m.stopWorkers(syscall.SIGTERM, m.listRunning()...)
	letters := m.pair.listDeadLetters(m.t, m.group)
	if g.GetDead() != uint64(len(letters)) || g.GetCompleted() != uint64(len(m.jobs)-len(letters)) {
		m.t.Errorf("of %d jobs, %d are dead letters, but the group reports %v", len(m.jobs), len(letters), g)
	}
	return letters
}

// checkDoneOnce is the check for a case in which no worker was interrupted.
func (m *team) checkDoneOnce(letters []*pb.GroupJob) {
	m.t.Helper()
	for _, letter := range letters {
		m.t.Errorf("unexpected dead letter: %v", letter)
	}
	done := m.listRecordsByJob(eventDone)
	for _, job := range m.jobs {
		if len(done[job]) != 1 {
			m.t.Errorf("job %s was done %d times: %v", job, len(done[job]), done[job])
		}
	}
}
