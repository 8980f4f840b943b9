package simulation_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/replay"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file runs one seed of a workload in a process of its own.

const defaultWorkload = "random"

var (
	selectedSeed     = flag.Uint64("seed", 0, "the seed of TestSeed and TestShrinkSeed")
	selectedWorkload = flag.String("workload", defaultWorkload, "the workload of -seed")
	without          = flag.String("without", "", "faults, actions, kinds of them, and settings that are removed from each plan, separated by commas")
	histories        = flag.String("history", filepath.Join(os.TempDir(), "mqadmin-simulation"), "directory for the histories of failed seeds")
	savesAll         = flag.Bool("save-all", false, "also save the histories of seeds that pass")
	recordFile       = flag.String("record-file", "", "file in which TestSeed passes its record to the parent process")
	replaySeeds      = flag.Uint64("replay-seeds", 3, "number of seeds that TestSeedsReplay runs twice")
)

// trial has everything that decides a history.
type trial struct {
	workload       string
	seed, schedule uint64
	without        []string
}

func newTrial(workload string, seed uint64) trial {
	return trial{workload, seed, replay.Schedule(), strings.FieldsFunc(*without, func(r rune) bool { return r == ',' })}
}

func findSelectedTrial(t *testing.T) trial {
	if *selectedSeed == 0 {
		t.Skip("needs a seed above 0, as in make replay SEED=1")
	}
	if workloads[*selectedWorkload] == nil {
		t.Fatalf("unknown workload %q; the workloads are %v", *selectedWorkload, slices.Sorted(maps.Keys(workloads)))
	}
	return newTrial(*selectedWorkload, *selectedSeed)
}

func (x trial) drawPlan() *plan { return new(workloads[x.workload](x.seed)).without(x.without) }

func (x trial) formatCommand() string {
	command := fmt.Sprint("make replay SEED=", x.seed)
	if x.schedule != 0 {
		command += fmt.Sprint(" SCHEDULE=", x.schedule)
	}
	if x.workload != defaultWorkload {
		command += " WORKLOAD=" + x.workload
	}
	if len(x.without) > 0 {
		command += " WITHOUT=" + strings.Join(x.without, ",")
	}
	return command
}

// trialOutcome has a finding whenever its process has failed.
type trialOutcome struct {
	replay.Outcome
	record *record.Run
	result check.Result
}

// run starts TestSeed in a new process.
func (x trial) run(t *testing.T, flags ...string) trialOutcome {
	path := filepath.Join(t.TempDir(), "record.json")
	flags = append(slices.Concat(replay.ListFlags(), flags), "-record-file="+path, "-workload="+x.workload,
		fmt.Sprint("-seed=", x.seed), fmt.Sprint("-schedule=", x.schedule), "-without="+strings.Join(x.without, ","))
	o := trialOutcome{Outcome: replay.Process{Test: "TestSeed", Flags: flags}.Run(), record: &record.Run{Plan: x.drawPlan().summary()}}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, o.record)
	}
	if err != nil && o.Err == nil {
		t.Fatalf("reading the record: %v", err)
	}
	o.result = check.Run(o.record)
	if o.Err != nil && len(o.result.Findings) == 0 {
		o.result.Findings = []record.Finding{{Kind: record.KindPanic, Text: o.Err.Error()}}
	}
	return o
}

// TestSeed runs and checks the plan of -seed.
func TestSeed(t *testing.T) {
	p := findSelectedTrial(t).drawPlan()
	var virtualSeconds atomic.Int64
	if replay.FindOwnTest() != "" {
		go watchProgress(t.Context(), p, &virtualSeconds)
	}
	var r *record.Run
	defer func() { // a failed bubble ends the test at once
		if r != nil {
			reportRun(t, p, r)
		}
	}()
	options := p.listOptions()
	if p.isStrict {
		options.ConfigFiles = simulation.InstalledFiles(t, p.nodes, p.hasWitness)
	}
	replay.Test(t, p.seed, func(t *testing.T) {
		go func() {
			for cadence.Pause(t.Context(), time.Second) {
				virtualSeconds.Add(1)
			}
		}()
		r = &record.Run{Plan: p.summary(), Seed: p.seed, Findings: []record.Finding{{Kind: record.KindStart, Text: "the cluster did not form"}}}
		r = newWorkload(simulation.New(t, options), *p).runAndCheck()
		replay.Observe("workload", "checker", encodeWithoutEvents(t, *r))
	})
}

// smallFreeSpace is above message_store.min_free_space, and within a reserve that suits the size of the simulated backlogs.
const smallFreeSpace = 64<<20 + 48<<10

func (p *plan) listOptions() simulation.Options {
	settings := p.listConfiguredSettings()
	if p.jobs != nil {
		settings["delayed_publish"] = "on"
	}
	if p.checksResidue() {
		settings["undeclared_dead_letter_expiry"] = "10m"
	}
	var freeSpace uint64
	if p.hasSmallDisks {
		freeSpace, settings["message_store.reserved_space"] = smallFreeSpace, "64KB"
	}
	return simulation.Options{
		FreeSpace: freeSpace, Seed: p.seed, Nodes: p.countMembers(), HasWitness: p.hasWitness, Spare: p.count(actionJoin), Settings: settings,
		Loss: usualLoss, LeaveTimeout: 20 * time.Second, CollectsEvidence: true, ClockErrors: p.clockErrors,
		PadsPayloads: p.seed%3 == 0, SyncTime: p.findHardware().syncTime, ShiftsTasks: true,
		WindowBytes: []int64{0, 32 << 10, 256 << 10, 0}[p.seed%4],
		Level:       slog.LevelDebug, // logging takes locks, so a choice of levels would change the history
	}
}

func encodeWithoutEvents(t *testing.T, r record.Run) []byte {
	r.Events = nil
	data, err := json.Marshal(r)
	if err != nil {
		t.Errorf("encoding the record: %v", err)
	}
	return data
}

func reportRun(t *testing.T, p *plan, r *record.Run) {
	if result := check.Run(r); len(result.Findings) > 0 {
		t.Error(p.describe(), check.Explain(r, result))
	} else {
		t.Logf("seed %d has no findings (%s)", p.seed, r.Plan)
	}
	if t.Failed() || *savesAll {
		saveHistory(t, r)
	}
	if *recordFile == "" {
		return
	}
	if err := os.WriteFile(*recordFile, encodeWithoutEvents(t, *r), 0o600); err != nil {
		t.Errorf("writing the record: %v", err)
	}
}

// saveHistory writes a history to the directory of the flag -history.
func saveHistory(t *testing.T, r *record.Run) {
	path, err := r.Save(*histories, fmt.Sprint("seed-", r.Seed))
	if err != nil {
		t.Errorf("saving the history: %v", err)
		return
	}
	t.Logf("read the history with: go run ./internal/test/simulation/recheck -events %s", path)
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

// TestSeedsReplay notices a new source of chance in the broker, a library or Go. It does not judge the findings.
func TestSeedsReplay(t *testing.T) {
	replay.RequireOverlay(t)
	runSeeds(t, *replaySeeds, 0, func(t *testing.T, seed uint64) {
		x, dir := newTrial(*selectedWorkload, seed), t.TempDir()
		first := x.run(t, "-history="+dir)
		second := x.run(t, "-history="+dir, "-save-all", "-trace-file="+filepath.Join(dir, "trace"))
		if first.History == "" || first.History != second.History {
			t.Errorf("the histories are %q and %q; compare the traces of two runs of: %s TRACE=FILE", first.History, second.History, x.formatCommand())
		}
	})
}
