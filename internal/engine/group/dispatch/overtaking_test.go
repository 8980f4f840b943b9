package dispatch

import (
	"math/rand/v2"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// newUnevenWorker returns a worker whose jobs take a second on average, and vary as the times of web requests do.
func newUnevenWorker(seed uint64, threads int) *worker {
	random := rand.New(rand.NewPCG(seed, 1))
	return &worker{threads: threads, refill: 5 * ms, drawWork: func() ticket.Time { return ticket.Time(random.ExpFloat64() * float64(second)) }}
}

func TestUnevenJobsKeepAllThreadsBusy(t *testing.T) {
	for _, threads := range []int{2, 4, 20, 100} {
		for seed := range uint64(20) {
			w := newUnevenWorker(seed, threads)
			w.run(40 * threads)
			if rate := w.run(200 * threads); rate < 0.85*float64(threads) || w.mostJobs > 2*threads+64 {
				t.Errorf("%d threads, seed %d: %.1f jobs a second, with up to %d jobs", threads, seed, rate, w.mostJobs)
			}
		}
	}
}

func TestUnevenJobsFillTheThreadsSoon(t *testing.T) {
	const threads, runs = 20, 200
	late := 0
	for seed := range uint64(runs) {
		if newUnevenWorker(seed, threads).run(40*threads) < 0.8*threads {
			late++
		}
	}
	if late > runs/10 {
		t.Errorf("%d of %d workers have done their first jobs at less than 0.8 of their speed", late, runs)
	}
}

func TestUnevenJobsRunInParallelWithAcknowledgementsInOrder(t *testing.T) {
	const threads, runs = 20, 20
	var sum float64
	for seed := range uint64(runs) {
		w := newUnevenWorker(seed, threads)
		w.keepsOrder = true
		w.run(100 * threads)
		sum += w.run(200 * threads)
	}
	if sum/runs < 0.7*threads {
		t.Errorf("the workers do %.1f jobs a second", sum/runs)
	}
}

func TestFastWorkerInTurnShowsNoThreads(t *testing.T) {
	w := worker{work: 100, refill: ms}
	w.run(5000)
	w.work = second
	if w.run(w.Len() + 1); w.Window(roomy) > 2 {
		t.Errorf("after the first slow job, the window is %d", w.Window(roomy))
	}
}

func TestWorkerThatNoLongerOvertakesLosesItsPlaces(t *testing.T) {
	w := newUnevenWorker(1, 20)
	w.run(1000)
	w.drawWork, w.work, w.freeAt = nil, second, w.freeAt[:1]
	w.run(500)
	if w.run(500); w.mostJobs > 2 {
		t.Errorf("it has had %d jobs", w.mostJobs)
	}
}

func TestUnevenJobsGiveASlowWorkerNoSecondBoundJob(t *testing.T) {
	w := newUnevenWorker(1, 20)
	drawWork := w.drawWork
	w.isBound, w.drawWork = true, func() ticket.Time { return 110*ms + drawWork() }
	if w.run(1000); w.mostJobs != 1 {
		t.Errorf("it has had %d jobs", w.mostJobs)
	}
}
