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
	// drawWork returns a further time for each job. It may be nil.
	drawWork func() ticket.Time
	// keepsOrder: an acknowledgement waits for the earlier ones.
	keepsOrder bool
	// distance is the time of a job on the network to the client, and refill the time that the partition needs for the next job.
	distance, refill ticket.Time
	// sync is the time for which the member's node delays each packet of a QoS 2 job.
	sync ticket.Time
	// flush is the interval at which the client sends its acknowledgements, or 0.
	flush   ticket.Time
	isBound bool
	// backlogBytes is the size of the jobs if they count as a backlog, and otherwise 0.
	backlogBytes int
	drain        Drain

	Account
	now            ticket.Time
	freeAt         []ticket.Time // for each thread
	events         []event
	parked         []func()
	dispatched     ticket.Time
	lastEnd        ticket.Time
	underway, sent int
	// mostJobs is the largest number of jobs that the client has had during the last call of run, and completed the number of
	// jobs that it has finished.
	mostJobs, completed int
}

type event struct {
	at  ticket.Time
	run func()
}

var roomy = Limits{Jobs: 10_000}

// run returns the jobs per second.
func (w *worker) run(jobs int) float64 {
	if w.freeAt == nil {
		w.now, w.freeAt = second, make([]ticket.Time, max(w.threads, 1))
		w.RecordQuestion(0)
	}
	began := w.now
	w.mostJobs, w.completed = 0, 0
	for w.completed < jobs {
		w.Divide(Limits{Jobs: roomy.Jobs, Drain: w.drain.AssignPlaces(&w.Account, w.now)}, w.now, w.useCredit)
		for len(w.parked) > 0 && w.sent < w.Window(roomy) {
			w.parked[0]()
			w.parked = w.parked[1:]
		}
		e := w.events[0]
		w.events, w.now = w.events[1:], e.at
		e.run()
	}
	return float64(jobs) * float64(second) / float64(w.now-began)
}

func (w *worker) schedule(at ticket.Time, run func()) {
	i, _ := slices.BinarySearchFunc(w.events, at+1, func(e event, at ticket.Time) int { return int(e.at) - int(at) })
	w.events = slices.Insert(w.events, i, event{at, run})
}

func (w *worker) useCredit(_ message.NodeID, c Credit) {
	for w.underway < c.Room {
		w.dispatched++
		w.underway++
		id, leavesRoom := ticket.ID{Run: 1, Time: w.dispatched}, w.underway < c.Room
		w.schedule(w.now+w.refill, func() { w.receive(id, leavesRoom) })
	}
}

func (w *worker) receive(id ticket.ID, leavesRoom bool) {
	w.underway--
	w.Open(id, Job{Since: w.now, LeavesRoom: leavesRoom, IsAlone: w.Window(roomy) == 1, Bytes: w.backlogBytes, IsFromBacklog: w.backlogBytes > 0})
	readyAt := w.now + w.sync
	w.schedule(readyAt, func() { w.parked = append(w.parked, func() { w.send(id, w.now-readyAt) }) })
}

func (w *worker) send(id ticket.ID, turnWait ticket.Time) {
	w.sent++
	w.mostJobs = max(w.mostJobs, w.sent)
	thread := slices.Index(w.freeAt, slices.Min(w.freeAt))
	end := max(w.freeAt[thread], w.now+w.sync+w.distance/2) + w.work
	if w.drawWork != nil {
		end += w.drawWork()
	}
	w.freeAt[thread] = end
	if w.keepsOrder {
		end = max(end, w.lastEnd)
		w.lastEnd = end
	}
	if w.flush > 0 {
		end += w.flush - end%w.flush
	}
	c := Completion{At: end + w.distance/2, DiskWait: 2 * w.sync, TurnWait: turnWait, IsBound: w.isBound, RoundTrip: w.distance / 2}
	w.schedule(c.At, func() {
		w.sent--
		w.completed++
		job, _ := w.Close(id)
		w.RecordCompletion(job, c)
	})
}

func TestWindowLetsEachWorkerReachItsSpeed(t *testing.T) {
	for name, c := range map[string]struct {
		worker
		rate     float64
		mostJobs int
	}{
		"fast":                     {worker{work: 10, distance: 100, refill: ms}, 100_000, maxWindow},
		"5 ms":                     {worker{work: 5 * ms, refill: 5 * ms, isBound: true}, 200, 25},
		"5 ms, distant partition":  {worker{work: 5 * ms, refill: 90 * ms}, 200, 25},
		"slow":                     {worker{work: 2 * second, refill: 5 * ms}, 0.5, 2},
		"slow with QoS 2":          {worker{work: 2 * second, refill: 5 * ms, isBound: true}, 0.5, 1},
		"300 ms with QoS 2":        {worker{work: 300 * ms, refill: 5 * ms, isBound: true}, 3.3, 1},
		"distant":                  {worker{work: 5 * ms, distance: 300 * ms, refill: 5 * ms}, 200, 200},
		"distant with QoS 2":       {worker{work: 5 * ms, distance: 600 * ms, refill: 5 * ms, isBound: true}, 200, 300},
		"fast at a distance":       {worker{work: ms, distance: 80 * ms, refill: 5 * ms, isBound: true}, 1000, 200},
		"slow with 30 threads":     {worker{work: second, threads: 30, refill: 5 * ms}, 30, 80},
		"acknowledges in batches":  {worker{work: 5 * ms, flush: 500 * ms, refill: 5 * ms}, 200, 300},
		"short batches with QoS 2": {worker{work: ms, flush: 50 * ms, refill: 5 * ms, isBound: true}, 1000, 300},

		"fast, slow cluster":         {worker{work: ms, refill: 220 * ms, sync: 140 * ms, isBound: true}, 1000, 610},
		"late acknowledgements":      {worker{work: ms, flush: 40 * ms, refill: 80 * ms, sync: 40 * ms, isBound: true}, 1000, 400},
		"20 ms, slow cluster":        {worker{work: 20 * ms, refill: 220 * ms, sync: 140 * ms, isBound: true}, 50, 32},
		"150 ms, slow cluster":       {worker{work: 150 * ms, refill: 220 * ms}, 6.6, 6},
		"150 ms with QoS 2, standby": {worker{work: 150 * ms, refill: 80 * ms, sync: 40 * ms, isBound: true}, 5.2, 1},
		"distant, slow cluster":      {worker{work: 5 * ms, distance: 300 * ms, refill: 220 * ms, sync: 140 * ms, isBound: true}, 200, 300},
	} {
		for _, bytes := range []int{0, drainBytes} { // the second leaves the worker the smallest share of a drain
			w := c.worker
			w.backlogBytes = bytes
			for w.run(2000); w.now < 3*second; {
				w.run(2000)
			}
			if rate := w.run(2000); rate < 0.9*c.rate || w.mostJobs > c.mostJobs {
				t.Errorf("%s, %d bytes: %.1f of %.1f jobs a second, with up to %d jobs", name, bytes, rate, c.rate, w.mostJobs)
			}
		}
	}
}

func TestSlowWorkerWithQoS2NeverHoldsASecondJob(t *testing.T) {
	for _, c := range []struct {
		work, delay ticket.Time
		capacity    int
	}{
		{110 * ms, 0, 1}, {300 * ms, 0, 1}, {110 * ms, 200 * ms, 2}, {2 * second, 200 * ms, 2}, {2 * second, 20 * ms, 1},
	} {
		w := worker{work: c.work, refill: c.delay, sync: c.delay, isBound: true}
		if w.run(1000); w.mostJobs != 1 || w.countCapacity(roomy) != c.capacity {
			t.Errorf("%+v: it has had %d jobs, and its node may hold %d", c, w.mostJobs, w.countCapacity(roomy))
		}
		for _, limits := range []Limits{{Jobs: 1}, {Jobs: 10, Fixed: 1}} {
			if got := w.countCapacity(limits); got != 1 {
				t.Errorf("%+v: with %+v, its node may hold %d jobs", c, limits, got)
			}
		}
	}
}

// The delay alone would justify a window of 4.
func TestDelayDoesNotHideThatJobsHaveBecomeSlow(t *testing.T) {
	w := worker{work: 10 * ms, refill: 220 * ms, sync: 140 * ms, isBound: true}
	w.run(1000)
	w.work = 150 * ms
	w.run(100)
	if w.run(100); w.mostJobs != 1 {
		t.Errorf("it has had %d", w.mostJobs)
	}
	w.work = 10 * ms
	w.run(200)
	if rate := w.run(1000); rate < 90 {
		t.Errorf("with fast jobs again, it completes %.1f a second", rate)
	}
}

func TestSupplyIgnoresTheTimeWithoutJobs(t *testing.T) {
	var s supply
	for i, step := range []struct {
		job  Job // its credit is issued at time 0
		want ticket.Time
	}{
		{Job{Since: 50 * ms}, 0},
		{Job{Since: 50 * ms}, 50 * ms},
		{Job{Since: 60 * second}, 50 * ms}, // after a pause
		{Job{Since: second, IsFresh: true}, 50 * ms},
		{Job{Since: second, LeavesRoom: true}, 50 * ms},
		{Job{Since: 80 * ms}, 80 * ms},
		{Job{Since: 10 * ms, IsFresh: true}, 10 * ms},
	} {
		s.recordCredit(1, 2, 0)
		s.recordArrival(Job{Since: ms}) // it uses the older place
		if s.recordArrival(step.job); s.delay != step.want {
			t.Errorf("step %d: the delay is %d, want %d", i, s.delay, step.want)
		}
	}
}

func TestWindowShrinksWhenJobsBecomeSlow(t *testing.T) {
	w := worker{work: ms, isBound: true}
	w.run(1000)
	if w.Window(roomy) < 50 {
		t.Fatalf("the window is only %d", w.Window(roomy))
	}
	hung := w
	hung.Review(w.now+second, func() ticket.Time { return ms })
	if got := hung.Window(roomy); got != w.Window(roomy) {
		t.Errorf("after a second in which the client has waited for the cluster, the window is %d", got)
	}
	hung.Review(w.now+second, func() ticket.Time { return second })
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
		a.RecordCompletion(job, Completion{At: now + ms})
	}
	if got := a.Window(roomy); got != 2 {
		t.Errorf("the window is %d", got)
	}
}

func TestWindowShrinksWhileUnused(t *testing.T) {
	for _, interval := range []ticket.Time{second - ms, second, 5 * second} {
		a := Account{window: window{extra: maxWindow - 1, jobTime: ms}}
		for now := interval; now <= 5*second; now += interval {
			a.Review(now, nil)
		}
		if got := a.Window(roomy); got > 4 {
			t.Errorf("with a review every %d µs, the window is %d after five idle seconds", interval, got)
		}
	}
}
