package simulation_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

var (
	seeds        = flag.Uint64("seeds", 0, "number of random workloads to run")
	basicSeeds   = flag.Uint64("basic-seeds", defaultSeeds, "number of basic workloads to run")
	pairSeeds    = flag.Uint64("pair-seeds", defaultPairSeeds, "number of workloads on two nodes to run")
	restartSeeds = flag.Uint64("restart-seeds", defaultRestartSeeds, "number of workloads with only planned stops to run")
	clockSeeds   = flag.Uint64("clock-seeds", defaultRestartSeeds, "number of workloads with wrong clocks to run")
	productSeeds = flag.Uint64("product-seeds", defaultRestartSeeds, "number of workloads with hardware, a work queue and only planned stops to run")
	budget       = flag.Duration("budget", 0, "real time for which each workload test starts new seeds; overrides the numbers of seeds")
	firstSeed    = flag.Uint64("first-seed", 1, "the seed of the first workload")
	without      = flag.String("without", "", "faults, actions, kinds of them, and settings that are removed from each plan, separated by commas")
	histories    = flag.String("history", filepath.Join(os.TempDir(), "mqadmin-simulation"), "directory for the histories of failed seeds")
	savesAll     = flag.Bool("save-all", false, "also save the histories of seeds that pass")
	residue      = flag.Bool("residue", true, "wait for the retention times after each seed, and check what is left")
	logLevel     = flag.String("logs", "info", "level of the brokers' logs in a history: warn, info or debug")
)

// TestRandomWorkload runs the plan of each seed and checks the promises in DESIGN.md.
func TestRandomWorkload(t *testing.T) {
	if *seeds == 0 && *budget == 0 {
		t.Skip("runs in make soak, or with -seeds or -budget")
	}
	runWorkloads(t, "seeds", *seeds, withSomeWitnesses(withWholeProduct(newPlan)))
}

// TestProductWorkload runs the hardware and the work queue of TestRandomWorkload during rolling restarts.
func TestProductWorkload(t *testing.T) {
	runWorkloads(t, "product-seeds", *productSeeds, withWholeProduct(newRestartPlan))
}

// TestBasicWorkload runs the same clients and checks on three nodes, with one fault at a time.
func TestBasicWorkload(t *testing.T) { runWorkloads(t, "basic-seeds", *basicSeeds, newBasicPlan) }

// TestPairWorkload runs them on two nodes that serve during a netsplit, with one fault at a time.
func TestPairWorkload(t *testing.T) { runWorkloads(t, "pair-seeds", *pairSeeds, newPairPlan) }

// TestRestartWorkload runs them during rolling restarts, which excuse nothing.
func TestRestartWorkload(t *testing.T) {
	runWorkloads(t, "restart-seeds", *restartSeeds, newRestartPlan)
}

// TestClockWorkload runs them with expiries, on nodes whose clocks differ and are set forwards and backwards.
func TestClockWorkload(t *testing.T) { runWorkloads(t, "clock-seeds", *clockSeeds, newClockPlan) }

// runSeeds runs a subtest for each of count seeds on all processors. With a limit, it starts seeds for that long instead.
func runSeeds(t *testing.T, count uint64, limit time.Duration, run func(t *testing.T, seed uint64)) {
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

// runWorkloads checks the plans of some seeds, and then the sensitivity of the checker on their histories. At last it repeats the seeds
// that have failed. countFlag is the name of the flag that has given count.
func runWorkloads(t *testing.T, countFlag string, count uint64, draw func(seed uint64) plan) {
	var mu sync.Mutex // guards tally and failures
	var tally check.Tally
	var failures []failure
	removed := strings.FieldsFunc(*without, func(r rune) bool { return r == ',' })
	runSeeds(t, count, *budget, func(t *testing.T, seed uint64) {
		p := new(draw(seed)).without(removed)
		r := runPlan(t, p)
		result := check.Run(r)
		if len(result.Findings) > 0 {
			t.Error(p.describe(), check.Explain(r, result))
		}
		if t.Failed() || *savesAll {
			saveHistory(t, r)
		}
		mu.Lock()
		defer mu.Unlock()
		tally.Add(r, result)
		if t.Failed() {
			failures = append(failures, failure{p, result})
		}
	})
	t.Log(&tally)
	if err := tally.CheckSensitivity(); err != nil {
		t.Error(err)
	}
	deadline := time.Now().Add(*repeatBudget)
	for _, f := range failures {
		command := func(parts []string) string {
			return formatCommand(t.Name(), countFlag, f.plan.seed, slices.Concat(removed, parts))
		}
		t.Errorf("seed %d: %s (%s)\nrun it with: %s", f.plan.seed, f.result.Summary(), f.plan.summary(), command(nil))
		if *repeats > 0 && len(f.result.Findings) > 0 {
			t.Run(fmt.Sprint("repeat-", f.plan.seed), func(t *testing.T) {
				t.Fail() // otherwise only -v would print the results
				repeatFailure(t, f, deadline, command)
			})
		}
	}
}

// formatCommand returns the command that runs the plan of a seed ten times, without some of its parts.
func formatCommand(test, countFlag string, seed uint64, without []string) string {
	command := fmt.Sprintf("go test ./internal/test/simulation -run %s -count 10 -first-seed %d -%s 1 -repeats 0", test, seed, countFlag)
	if len(without) > 0 {
		command += " -without " + strings.Join(without, ",")
	}
	return command
}

// stallLimit is the real time for which virtual time may stand still. It does so in a deadlock or a busy loop, which no timeout of the
// simulation would end.
const stallLimit = 2 * time.Minute

// watchProgress ends the process, with the stacks of all goroutines, if a count stays the same for stallLimit before ctx ends.
func watchProgress(ctx context.Context, p *plan, count *atomic.Int64) {
	for before := int64(-1); cadence.Pause(ctx, stallLimit); before = count.Load() {
		if count.Load() == before {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("seed %d hangs:\n%s", p.seed, p.describe()))
		}
	}
}

// runPlan runs one workload and returns its history.
func runPlan(t *testing.T, p *plan) *record.Run {
	var level slog.Level
	if err := level.UnmarshalText([]byte(*logLevel)); err != nil {
		t.Fatalf("-logs: %v", err)
	}
	var virtualSeconds atomic.Int64
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	go watchProgress(watching, p, &virtualSeconds)
	r := &record.Run{Plan: p.summary(), Seed: p.seed, Findings: []record.Finding{{Kind: record.KindStart, Text: "the cluster did not form"}}}
	// A failed bubble ends its test at once, so it gets a test of its own.
	t.Run("cluster", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			go func() {
				for cadence.Pause(t.Context(), time.Second) {
					virtualSeconds.Add(1)
				}
			}()
			settings := p.listConfiguredSettings()
			if p.jobs != nil {
				settings["delayed_publish"] = "on"
			}
			w := newWorkload(simulation.New(t, simulation.Options{
				Seed: p.seed, Nodes: p.countMembers(), HasWitness: p.hasWitness, Spare: p.count(actionJoin), Settings: settings,
				Loss: usualLoss, Level: level, LeaveTimeout: 20 * time.Second, CollectsEvidence: true, ClockErrors: p.clockErrors,
				PadsPayloads: p.seed%3 == 0, SyncTime: p.findHardware().syncTime, ShiftsTasks: true,
			}), *p)
			r = w.runAndCheck()
		})
	})
	return r
}

// saveHistory writes a history to the directory of the flag -history.
func saveHistory(t *testing.T, r *record.Run) {
	path, err := r.Save(*histories, strings.ReplaceAll(t.Name(), "/", "-"))
	if err != nil {
		t.Errorf("saving the history: %v", err)
		return
	}
	t.Logf("read the history with: go run ./internal/test/simulation/recheck -events %s", path)
}
