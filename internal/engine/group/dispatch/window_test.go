package dispatch

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

const ms, second ticket.Time = 1000, 1_000_000

// worker is the model of a member of a group with an endless backlog.
type worker struct {
	work    ticket.Time
	threads int
	// distance is the round trip to the client, and refill the time that the partition needs for the next job.
	distance, refill ticket.Time
	// flush is the interval at which the client sends its acknowledgements, or 0.
	flush   ticket.Time
	isBound bool

	Account
	now        ticket.Time
	freeAt     []ticket.Time // for each thread
	events     []event
	dispatched ticket.Time
	underway   int
	// mostHeld is the largest number of jobs that it has held during the last call of run.
	mostHeld int
}

type event struct {
	at           ticket.Time
	id           ticket.ID
	isCompletion bool
	leavesRoom   bool
}

var roomy = Limits{Jobs: 1000}

// run returns the jobs per second.
func (w *worker) run(jobs int) float64 {
	if w.freeAt == nil {
		w.now, w.freeAt = second, make([]ticket.Time, max(w.threads, 1))
	}
	began := w.now
	w.mostHeld = 0
	for done := 0; done < jobs; {
		w.Divide(roomy, w.now, func(message.NodeID, Credit) {})
		for room := w.Window(roomy) - w.Len() - w.underway; room > 0; room-- {
			w.dispatched++
			w.underway++
			w.schedule(event{at: w.now + w.refill, id: ticket.ID{Run: 1, Time: w.dispatched}, leavesRoom: room > 1})
		}
		e := w.events[0]
		w.events, w.now = w.events[1:], e.at
		if e.isCompletion {
			w.complete(e)
			done++
		} else {
			w.begin(e)
		}
	}
	return float64(jobs) * float64(second) / float64(w.now-began)
}

func (w *worker) schedule(e event) {
	at, _ := slices.BinarySearchFunc(w.events, e.at+1, func(e event, at ticket.Time) int { return int(e.at) - int(at) })
	w.events = slices.Insert(w.events, at, e)
}

func (w *worker) begin(e event) {
	w.underway--
	w.Open(e.id, Job{Since: w.now, LeavesRoom: e.leavesRoom})
	w.mostHeld = max(w.mostHeld, w.Len())
	thread := slices.Index(w.freeAt, slices.Min(w.freeAt))
	end := max(w.freeAt[thread], w.now+w.distance/2) + w.work
	w.freeAt[thread] = end
	if w.flush > 0 {
		end += w.flush - end%w.flush
	}
	w.schedule(event{at: end + w.distance/2, id: e.id, isCompletion: true})
}

func (w *worker) complete(e event) {
	var boundWork ticket.Time
	if w.isBound {
		boundWork = w.work
	}
	job, _ := w.Close(e.id)
	w.RecordCompletion(job, w.now, boundWork)
}

func TestWindowLetsEachWorkerReachItsSpeed(t *testing.T) {
	for name, c := range map[string]struct {
		worker
		rate     float64
		mostHeld int
	}{
		"fast":                     {worker{work: 10, distance: 100, refill: ms}, 100_000, maxWindow},
		"5 ms":                     {worker{work: 5 * ms, refill: 5 * ms, isBound: true}, 200, 25},
		"5 ms, distant partition":  {worker{work: 5 * ms, refill: 90 * ms}, 200, 25},
		"slow":                     {worker{work: 2 * second, refill: 5 * ms}, 0.5, 2},
		"slow with QoS 2":          {worker{work: 2 * second, refill: 5 * ms, isBound: true}, 0.5, 1},
		"300 ms with QoS 2":        {worker{work: 300 * ms, refill: 5 * ms, isBound: true}, 3.3, 1},
		"distant":                  {worker{work: 5 * ms, distance: 300 * ms, refill: 5 * ms}, 200, 200},
		"distant with QoS 2":       {worker{work: 5 * ms, distance: 600 * ms, refill: 5 * ms, isBound: true}, 200, maxWindow},
		"slow with 30 threads":     {worker{work: second, threads: 30, refill: 5 * ms}, 30, 80},
		"acknowledges in batches":  {worker{work: 5 * ms, flush: 500 * ms, refill: 5 * ms}, 200, maxWindow},
		"short batches with QoS 2": {worker{work: ms, flush: 50 * ms, refill: 5 * ms, isBound: true}, 1000, maxWindow},
	} {
		c.run(1000)
		if rate := c.run(2000); rate < 0.9*c.rate || c.worker.mostHeld > c.mostHeld {
			t.Errorf("%s: %.1f of %.1f jobs a second, with up to %d jobs", name, rate, c.rate, c.worker.mostHeld)
		}
	}
}

func TestSlowWorkerWithQoS2NeverHoldsASecondJob(t *testing.T) {
	w := worker{work: 300 * ms, isBound: true}
	if w.run(1000); w.mostHeld != 1 {
		t.Errorf("it has held %d", w.mostHeld)
	}
}

func TestWindowShrinksWhenJobsBecomeSlow(t *testing.T) {
	w := worker{work: ms, isBound: true}
	w.run(1000)
	if w.Window(roomy) < 50 {
		t.Fatalf("the window is only %d", w.Window(roomy))
	}
	hung := w
	hung.Divide(roomy, w.now+second, func(message.NodeID, Credit) {})
	if got := hung.Window(roomy); got != 1 {
		t.Errorf("after a second without a completion, the window is %d", got)
	}
	w.work = second
	w.run(w.Len() + 1)
	if got := w.Window(roomy); got != 1 {
		t.Errorf("after the first slow job, the window is %d", got)
	}
}

func TestWindowGrowsOnlyWhileItIsALimit(t *testing.T) {
	var a Account
	for now := second; now < 2*second; now += 2 * ms {
		id := ticket.ID{Run: 1, Time: now}
		a.Open(id, Job{Since: now, LeavesRoom: a.Window(roomy) > 1})
		job, _ := a.Close(id)
		a.RecordCompletion(job, now+ms, 0)
	}
	if got := a.Window(roomy); got != 2 {
		t.Errorf("the window is %d", got)
	}
}
