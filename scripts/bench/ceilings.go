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
	"sync"

	"golang.org/x/sync/errgroup"
)

//go:embed ceilings.txt
var ceilingsText string

const ceilingsFile = "scripts/bench/ceilings.txt"

// maxAttempts is the number of counts above a ceiling after which a workload fails. A busy machine adds instructions to some runs,
// because it changes the batches and lengthens the idle time. A change of the code adds them to every run.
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
	countIdle := map[program]func() (int64, error){}
	for _, p := range []program{brokerProgram, embeddedProgram} {
		countIdle[p] = sync.OnceValues(func() (int64, error) {
			return counter.countProcess(ctx, countedWork{name: "idle-" + string(p), program: p})
		})
	}
	counts := make([]int64, len(chosen))
	var group errgroup.Group
	group.SetLimit(min(2, runtime.NumCPU()))
	for i, w := range chosen {
		group.Go(func() (err error) {
			counts[i], err = findLowest(ceilings[w.name], func() (int64, error) {
				busy, err := counter.countProcess(ctx, w)
				if err != nil {
					return 0, fmt.Errorf("%s: %w", w.name, err)
				}
				idle, err := countIdle[w.program]()
				return (busy - idle) / int64(w.units), err
			})
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return reportCounts(c.Log, chosen, counts, ceilings)
}

// findLowest counts until a result is within the ceiling, at most maxAttempts times, and returns the lowest.
func findLowest(ceiling int64, count func() (int64, error)) (int64, error) {
	var counts []int64
	for range maxAttempts {
		n, err := count()
		if err != nil || n <= ceiling {
			return n, err
		}
		counts = append(counts, n)
	}
	return slices.Min(counts), nil
}

func reportCounts(out io.Writer, chosen []countedWork, counts []int64, ceilings map[string]int64) error {
	var above []string
	fmt.Fprintf(out, "%-12s %12s %9s\n", "workload", "instructions", "ceiling")
	for i, w := range chosen {
		fmt.Fprintf(out, "%-12s %12d %9d\n", w.name, counts[i], ceilings[w.name])
		if counts[i] > ceilings[w.name] {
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
