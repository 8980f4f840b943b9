package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

//go:embed ceilings.txt
var ceilingsText string

const ceilingsFile = "scripts/bench/ceilings.txt"

// maxAttempts is the number of counts above a ceiling after which a workload fails. A busy machine adds instructions to some runs,
// because it changes the batches. A change of the code adds them to every run.
const maxAttempts = 3

// FindValgrind returns the path of valgrind, or the reason why instructions cannot be compared with their ceilings here.
func FindValgrind() (string, error) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		return "", fmt.Errorf("the ceilings are for linux/amd64, and this machine is %s/%s", runtime.GOOS, runtime.GOARCH)
	}
	path, err := exec.LookPath("valgrind")
	if err != nil {
		return "", errors.New("valgrind is not installed")
	}
	return path, nil
}

// Ceilings compares the instructions of a message or a connection with the limits in ceilings.txt.
type Ceilings struct {
	Launcher *Launcher
	Valgrind string
	// Profiles is a directory that keeps the files of cachegrind. It may be empty.
	Profiles string
	Log      io.Writer
}

// Check counts the workloads that want selects by their names, and fails if one is above its ceiling.
func (c Ceilings) Check(ctx context.Context, want func(name string) bool) error {
	ceilings, err := parseCeilings(ceilingsText)
	if err != nil {
		return err
	}
	chosen := slices.DeleteFunc(listCountedWork(), func(w countedWork) bool { return !want(w.name) })
	if len(chosen) == 0 {
		return errors.New("no workload matches the scenario; their names are in " + ceilingsFile)
	}
	counter := &instructionCounter{launcher: c.Launcher, valgrind: c.Valgrind, outputs: c.Launcher.Dir}
	if c.Profiles != "" {
		counter.outputs = c.Profiles
	}
	if err := os.MkdirAll(counter.outputs, 0o755); err != nil {
		return err
	}
	counts, err := findLowest(chosen, ceilings, func(list []countedWork) (map[string]int64, error) { return counter.countAll(ctx, list) })
	if err != nil {
		return err
	}
	return reportCounts(c.Log, chosen, counts, ceilings)
}

// countAll returns the instructions for one unit of each workload, by its name.
func (c *instructionCounter) countAll(ctx context.Context, list []countedWork) (map[string]int64, error) {
	group, ctx := errgroup.WithContext(ctx)
	slots := make(chan struct{}, min(2, runtime.NumCPU()))
	start := func(w countedWork, into *tally) {
		needsSlot := w.spec.Measure == 0 // an idle process mostly waits
		if needsSlot {
			slots <- struct{}{}
		}
		group.Go(func() (err error) {
			if needsSlot {
				defer func() { <-slots }()
			}
			if *into, err = c.countProcess(ctx, w); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			return nil
		})
	}
	baselines, tallies := map[program]*baseline{}, make([]tally, len(list))
	for _, w := range list {
		if p := w.program; baselines[p] == nil {
			baselines[p] = new(baseline)
			start(countedWork{name: "idle-" + string(p), program: p, spec: Spec{Measure: idleTime}}, &baselines[p].idle)
		}
	}
	for i, w := range list {
		start(w, &tallies[i])
	}
	for p, b := range baselines {
		start(countedWork{name: "start-" + string(p), program: p}, &b.started)
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	counts := map[string]int64{}
	for i, w := range list {
		counts[w.name] = baselines[w.program].subtractFrom(tallies[i]) / int64(w.units)
	}
	return counts, nil
}

// findLowest counts each workload until a result is within its ceiling, at most maxAttempts times, and returns the lowest by name.
func findLowest(list []countedWork, ceilings map[string]int64, count func([]countedWork) (map[string]int64, error)) (map[string]int64, error) {
	lowest := map[string]int64{}
	for attempt := 0; attempt < maxAttempts && len(list) > 0; attempt++ {
		counts, err := count(list)
		if err != nil {
			return nil, err
		}
		for name, n := range counts {
			if attempt == 0 || n < lowest[name] {
				lowest[name] = n
			}
		}
		list = slices.DeleteFunc(slices.Clone(list), func(w countedWork) bool { return lowest[w.name] <= ceilings[w.name] })
	}
	return lowest, nil
}

func reportCounts(out io.Writer, chosen []countedWork, counts, ceilings map[string]int64) error {
	var above []string
	fmt.Fprintf(out, "%-12s %12s %9s\n", "workload", "instructions", "ceiling")
	for _, w := range chosen {
		fmt.Fprintf(out, "%-12s %12d %9d\n", w.name, counts[w.name], ceilings[w.name])
		if counts[w.name] > ceilings[w.name] {
			above = append(above, w.name)
		}
	}
	if len(above) > 0 {
		return fmt.Errorf("too many instructions in %s; remove the new cost, or raise the ceiling in %s and say why in the commit",
			strings.Join(above, ", "), ceilingsFile)
	}
	return nil
}

// parseCeilings reads lines with a name and a number, and checks that each workload has one.
func parseCeilings(text string) (map[string]int64, error) {
	ceilings := map[string]int64{}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		var name string
		var ceiling int64
		if _, err := fmt.Sscanln(line, &name, &ceiling); err != nil {
			return nil, fmt.Errorf("%s: the line %q is not a name and a number: %w", ceilingsFile, line, err)
		}
		ceilings[name] = ceiling
	}
	for _, w := range listCountedWork() {
		if ceilings[w.name] <= 0 {
			return nil, fmt.Errorf("%s has no ceiling for %s", ceilingsFile, w.name)
		}
	}
	return ceilings, nil
}
