package dispatch

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// mixedWorker does one job at a time, from a backlog with several QoS levels.
type mixedWorker struct {
	Account
	work ticket.Time
	// worksAtRelease: a QoS 2 job begins after the QoS 1 jobs that have arrived with it.
	worksAtRelease bool

	now, dispatched ticket.Time
	held            []heldJob
}

type heldJob struct {
	id  ticket.ID
	qos byte
}

// run dispatches jobs whose levels repeat a pattern, and returns the largest number that the worker had to acknowledge at a time.
func (w *mixedWorker) run(jobs int, pattern ...byte) (mostJobs int) {
	for next := 0; next < jobs; {
		var awaitingRelease []heldJob
		for ; next < jobs && w.Len() < w.Window(roomy); next++ {
			w.now += 10
			w.dispatched++
			j := heldJob{ticket.ID{Run: 1, Time: w.dispatched}, pattern[next%len(pattern)]}
			w.Open(j.id, Job{Since: w.now, IsAlone: w.Window(roomy) == 1})
			switch {
			case j.qos == 0:
				w.complete(j)
			case j.qos == 2 && w.worksAtRelease:
				awaitingRelease = append(awaitingRelease, j)
			default:
				w.held = append(w.held, j)
			}
		}
		w.held = append(w.held, awaitingRelease...)
		mostJobs = max(mostJobs, len(w.held))
		if len(w.held) > 0 {
			w.now += w.work
			w.complete(w.held[0])
			w.held = w.held[1:]
		}
	}
	return mostJobs
}

func (w *mixedWorker) complete(j heldJob) {
	job, _ := w.Close(j.id)
	w.RecordCompletion(job, Completion{At: w.now, IsUnanswered: j.qos == 0, IsBound: j.qos == 2})
}

func TestMixedLevelsDoNotWidenTheWindowOfASlowWorker(t *testing.T) {
	for _, pattern := range [][]byte{{1, 0}, {2, 0, 0, 0, 0, 0}, {0, 1, 2}, {2, 1, 1, 0, 2, 0, 0, 1}, {2, 1, 1, 2, 1}, {2, 2, 1, 1, 1, 1}} {
		for _, worksAtRelease := range []bool{false, true} {
			w := mixedWorker{work: 500 * ms, worksAtRelease: worksAtRelease}
			if most := w.run(1000, pattern...); most > 3 {
				t.Errorf("levels %v, work at PUBREL %t: the worker has held %d jobs", pattern, worksAtRelease, most)
			}
		}
	}
}

func TestStreamOfQoS0JobsWidensTheWindow(t *testing.T) {
	for name, slowJobs := range map[string]int{"a new worker": 0, "a slow worker": 10} {
		w := mixedWorker{work: 500 * ms}
		w.run(slowJobs, 2)
		if w.run(3000, 0); w.Window(roomy) != maxWindow {
			t.Errorf("%s: the window is %d", name, w.Window(roomy))
		}
	}
}

func TestQoS0JobsDoNotNarrowTheWindowOfAFastWorker(t *testing.T) {
	w := mixedWorker{work: ms}
	if w.run(3000, 1, 0, 0, 0); w.Window(roomy) < 100 {
		t.Errorf("the window is %d", w.Window(roomy))
	}
}
