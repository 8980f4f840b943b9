package dispatch

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// lateWorker is the model of a QoS 2 member whose jobs arrive at a fixed rate. Time advances in steps of 10 ms.
type lateWorker struct {
	// finish returns the time at which the client finishes a job that it gets now.
	finish                   func(now ticket.Time) ticket.Time
	worksAfterReceipt        bool
	answersNewestFirst       bool
	allowsBatches            bool
	jobsPerSecond, completed int

	Account
	now, dispatched ticket.Time
	room            int
	ends            []ticket.Time // of the jobs that it holds, the oldest first
	// mostJobs is the largest number of jobs that it has had, and crowdedTime the time for which it has had several.
	mostJobs    int
	crowdedTime ticket.Time
}

const modelStep = 10 * ms

func flushEvery(interval ticket.Time) func(ticket.Time) ticket.Time {
	return func(now ticket.Time) ticket.Time { return now + interval - now%interval }
}

// workInTurn returns the finish of a client that does one job after another.
func workInTurn(drawTime func() ticket.Time) func(ticket.Time) ticket.Time {
	var freeAt ticket.Time
	return func(now ticket.Time) ticket.Time {
		freeAt = max(freeAt, now) + drawTime()
		return freeAt
	}
}

func (w *lateWorker) countWaiting() int {
	return int(w.now*ticket.Time(w.jobsPerSecond)/second) - int(w.dispatched)
}

func (w *lateWorker) runFor(length ticket.Time) {
	w.RecordQuestion(0)
	for end := w.now + length; w.now < end; {
		w.now += modelStep
		w.completeFinished()
		w.Review(w.now, func() ticket.Time { return w.now })
		w.Divide(roomy, w.now, func(_ message.NodeID, c Credit) { w.room = c.Room })
		for ; w.room > 0 && w.countWaiting() > 0; w.room-- {
			job := Job{Since: w.now, IsAlone: w.Window(roomy) == 1, LeavesRoom: w.room > 1, IsFromBacklog: w.countWaiting() > w.jobsPerSecond}
			w.dispatched++
			w.Open(ticket.ID{Run: 1, Time: w.dispatched}, job)
			w.ends = append(w.ends, w.finish(w.now))
		}
		w.mostJobs = max(w.mostJobs, len(w.ends))
		if len(w.ends) > 1 {
			w.crowdedTime += modelStep
		}
	}
}

func (w *lateWorker) completeFinished() {
	var finished []ticket.ID
	for ; len(w.ends) > 0 && w.ends[0] <= w.now; w.ends = w.ends[1:] {
		w.completed++
		finished = append(finished, ticket.ID{Run: 1, Time: ticket.Time(w.completed)})
	}
	if w.answersNewestFirst {
		slices.Reverse(finished)
	}
	for _, id := range finished {
		w.complete(id)
	}
}

func (w *lateWorker) complete(id ticket.ID) {
	job, _ := w.Close(id)
	c := Completion{At: w.now, IsBound: true, AllowsBatches: w.allowsBatches, ReceivedAt: w.now, ReceiptWait: w.now - job.Since}
	if w.worksAfterReceipt {
		c.ReceivedAt, c.ReceiptWait = job.Since, 0
	}
	w.RecordCompletion(job, c)
}

func TestWorkerThatAcknowledgesInBatchesKeepsUp(t *testing.T) {
	for _, c := range []struct {
		flush         ticket.Time
		jobsPerSecond int
	}{{200 * ms, 1000}, {2 * second, 10}, {10 * second, 1}, {10 * second, 20}, {10 * second, 50}, {60 * second, 5}} {
		for _, isReversed := range []bool{false, true} {
			w := lateWorker{finish: flushEvery(c.flush), jobsPerSecond: c.jobsPerSecond, allowsBatches: true, answersNewestFirst: isReversed}
			w.runFor(2*second + 12*c.flush)
			for batch := range 20 {
				if w.runFor(c.flush); w.countWaiting() > 0 {
					t.Fatalf("%+v, reversed %v: %d jobs wait after batch %d, with a window of %d", c, isReversed, w.countWaiting(), batch, w.Window(roomy))
				}
			}
		}
	}
}

func TestSlowWorkerGetsNoTrialWithBoundJobs(t *testing.T) {
	for name, w := range map[string]lateWorker{
		"the operator has not allowed it": {finish: flushEvery(second)},
		"it works after PUBREC":           {finish: workInTurn(func() ticket.Time { return second }), allowsBatches: true, worksAfterReceipt: true},
	} {
		w.jobsPerSecond = 10
		if w.runFor(100 * second); w.mostJobs != 1 {
			t.Errorf("%s: it has had %d jobs", name, w.mostJobs)
		}
	}
	w := lateWorker{finish: workInTurn(func() ticket.Time { return 500 * ms }), allowsBatches: true, jobsPerSecond: 1}
	if w.runFor(100 * second); w.Window(roomy) != 1 {
		t.Errorf("without a backlog, the window is %d", w.Window(roomy))
	}
}

func TestWorkerThatWorksInTurnRarelyHoldsASecondJob(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, c := range map[string]struct {
		drawTime func() ticket.Time
		mostJobs int
	}{
		"equal jobs":     {func() ticket.Time { return second }, 2},
		"different jobs": {func() ticket.Time { return 500*ms + ticket.Time(random.Int64N(int64(2*second))) }, 2},
		"extreme jobs":   {func() ticket.Time { return 110*ms + ticket.Time(random.ExpFloat64()*float64(2*second)) }, 4},
	} {
		const length = 2000 * second
		w := lateWorker{finish: workInTurn(c.drawTime), allowsBatches: true, jobsPerSecond: 10}
		if w.runFor(length); w.mostJobs > c.mostJobs || w.crowdedTime > length/50 {
			t.Errorf("%s: it has had up to %d jobs, and several for %d ms", name, w.mostJobs, w.crowdedTime/ms)
		}
	}
}

// A pause of the process can delay the PUBREC of a client that works after it. Its next PUBRECs arrive together, but are no batch.
func TestOneLateReceiptEndsWithOneTrial(t *testing.T) {
	w := lateWorker{finish: workInTurn(func() ticket.Time { return second }), allowsBatches: true, jobsPerSecond: 10}
	for w.Window(roomy) == 1 {
		w.runFor(modelStep)
	}
	w.worksAfterReceipt = true
	if w.runFor(100 * second); w.mostJobs != 2 || w.crowdedTime > second {
		t.Errorf("it has had up to %d jobs, and several for %d ms", w.mostJobs, w.crowdedTime/ms)
	}
}

func TestWindowForBatchesEndsWithThem(t *testing.T) {
	start := func() *lateWorker {
		w := &lateWorker{finish: flushEvery(second), jobsPerSecond: 10, allowsBatches: true}
		if w.runFor(20*second + 500*ms); w.Window(roomy) < 10 {
			t.Fatalf("the window is only %d", w.Window(roomy))
		}
		return w
	}
	hung := start()
	hung.Review(hung.now+3*second, func() ticket.Time { return 3 * second })
	if got := hung.Window(roomy); got != 1 {
		t.Errorf("after three batches without an answer, the window is %d", got)
	}
	slow := start()
	slow.finish = workInTurn(func() ticket.Time { return second })
	if slow.runFor(3 * second); slow.Window(roomy) != 1 {
		t.Errorf("after the first slow job, the window is %d", slow.Window(roomy))
	}
}
