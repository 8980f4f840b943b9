package simulation_test

import (
	"cmp"
	"flag"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/replay"
	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
)

var (
	seeds        = flag.Uint64("seeds", 0, "number of random workloads to run; 0 runs a few, if they can be replayed")
	basicSeeds   = flag.Uint64("basic-seeds", defaultSeeds, "number of basic workloads to run")
	pairSeeds    = flag.Uint64("pair-seeds", defaultPairSeeds, "number of workloads on two nodes to run")
	restartSeeds = flag.Uint64("restart-seeds", defaultRestartSeeds, "number of workloads with only planned stops to run")
	clockSeeds   = flag.Uint64("clock-seeds", defaultRestartSeeds, "number of workloads with wrong clocks to run")
	productSeeds = flag.Uint64("product-seeds", defaultRestartSeeds, "number of workloads with hardware, a work queue and only planned stops to run")
	overlapSeeds = flag.Uint64("overlap-seeds", defaultRestartSeeds, "number of workloads that begin with two overlapping faults to run")
	budget       = flag.Duration("budget", 0, "real time for which each workload test starts new seeds; overrides the numbers of seeds")
	firstSeed    = flag.Uint64("first-seed", 1, "the seed of the first workload")
)

// workloads has the function that draws the plans of each workload.
var workloads = map[string]func(seed uint64) plan{
	"random":    withSomeWitnesses(withWholeProduct(newPlan)),
	"product":   withWholeProduct(newRestartPlan),
	"basic":     newBasicPlan,
	"pair":      newPairPlan,
	"restart":   newRestartPlan,
	"clock":     newClockPlan,
	"overlap":   newOverlapPlan,
	"strict":    newStrictPlan,
	"witness":   newWitnessPlan,
	"operators": withWholeProduct(newOperatorsPlan),
	"middlebox": withWholeProduct(newMiddleboxPlan),
}

// fixedRandomSeeds is the number of seeds that TestRandomWorkload runs without -seeds and -budget.
const fixedRandomSeeds = 8

// TestRandomWorkload runs the plan of each seed and checks the promises in DESIGN.md.
func TestRandomWorkload(t *testing.T) {
	if *seeds == 0 && *budget == 0 {
		replay.RequireOverlay(t) // the same code must get the same verdict in every run of CI
	}
	runWorkloads(t, "random", cmp.Or(*seeds, fixedRandomSeeds))
}

// TestProductWorkload runs the hardware and the work queue of TestRandomWorkload during rolling restarts.
func TestProductWorkload(t *testing.T) {
	runWorkloads(t, "product", *productSeeds)
}

// TestBasicWorkload runs the same clients and checks on three nodes, with one fault at a time.
func TestBasicWorkload(t *testing.T) { runWorkloads(t, "basic", *basicSeeds) }

// TestPairWorkload runs them on two nodes that serve during a netsplit, with one fault at a time.
func TestPairWorkload(t *testing.T) { runWorkloads(t, "pair", *pairSeeds) }

// TestRestartWorkload runs them during rolling restarts, which excuse nothing.
func TestRestartWorkload(t *testing.T) {
	runWorkloads(t, "restart", *restartSeeds)
}

// TestClockWorkload runs them with expiries, on nodes whose clocks differ and are set forwards and backwards.
func TestClockWorkload(t *testing.T) { runWorkloads(t, "clock", *clockSeeds) }

// TestOverlapWorkload runs them long after two faults have overlapped, when all promises hold again.
func TestOverlapWorkload(t *testing.T) { runWorkloads(t, "overlap", *overlapSeeds) }

// runSeeds runs a subtest for each of count seeds on all processors. With a limit, it starts seeds for that long instead.
func runSeeds(t *testing.T, count uint64, limit time.Duration, run func(t *testing.T, seed uint64)) {
	name, _, _ := strings.Cut(strings.TrimPrefix(replay.FindOwnTest(), t.Name()+"/"), "/")
	if seed, err := strconv.ParseUint(name, 10, 64); err == nil { // this process is for one seed
		t.Run(name, func(t *testing.T) { run(t, seed) })
		return
	}
	var wg sync.WaitGroup
	var started atomic.Uint64
	deadline := time.Now().Add(limit)
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for n := started.Add(1); limit == 0 && n <= count || time.Now().Before(deadline); n = started.Add(1) {
				seed := *firstSeed + n - 1
				t.Run(fmt.Sprint(seed), func(t *testing.T) { run(t, seed) })
			}
		})
	}
	wg.Wait()
}

// runWorkloads checks the plans of some seeds, and then the sensitivity of the checker on their histories.
func runWorkloads(t *testing.T, workload string, count uint64) {
	var mu sync.Mutex // guards tally and failures
	var tally check.Tally
	var failures []string
	runSeeds(t, count, *budget, func(t *testing.T, seed uint64) {
		trial := newTrial(workload, seed)
		v := trial.run(t)
		t.Log(v.Output)
		mu.Lock()
		defer mu.Unlock()
		tally.Add(v.record, v.result)
		if v.Err != nil {
			t.Fail()
			failures = append(failures, fmt.Sprintf("seed %d: %s (%s)\nrun it with: %s", seed, v.result.Summary(), v.record.Plan, trial.formatCommand()))
		}
	})
	t.Log(&tally)
	if err := tally.CheckSensitivity(); err != nil {
		t.Error(err)
	}
	for _, text := range failures {
		t.Error(text)
	}
}
