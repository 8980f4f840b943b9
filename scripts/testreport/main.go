// Command testreport sums up the output of "go test -json" on its standard input. Its last line is the result, and its exit code is 1 if a
// test or a package has failed.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const (
	modulePath   = "github.com/mqadmin/mqadmin/"
	slowestShown = 10
)

func main() {
	status := flag.Int("status", 0, "the exit code of go test, which can fail before it reports any package")
	flag.Parse()
	r, err := readReport(os.Stdin)
	if err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(2)
	}
	if *status != 0 && len(r.failed) == 0 {
		r.failed = []string{"go test; its error is above"}
	}
	fmt.Print(r)
	if len(r.failed) > 0 {
		os.Exit(1)
	}
}

// event is a line of "go test -json". Test is empty if it is about a whole package.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

func (e event) name() string {
	return strings.TrimSpace(strings.TrimPrefix(e.Package, modulePath) + " " + e.Test)
}

type report struct {
	passed   int
	failed   []string
	skipped  map[string]int // by reason
	finished []event        // without subtests
}

// logLine matches the first line of a message of a test, whose last one is its reason to skip.
var logLine = regexp.MustCompile(`^\s+\w+\.go:\d+: (.+)`)

func readReport(in io.Reader) (*report, error) {
	r, lastMessages := &report{skipped: map[string]int{}}, map[string]string{}
	explained := map[string]bool{} // packages in which a test has failed
	for events := json.NewDecoder(in); ; {
		var e event
		if err := events.Decode(&e); errors.Is(err, io.EOF) {
			return r, nil
		} else if err != nil {
			return nil, fmt.Errorf("reading the output of go test: %w", err)
		}
		switch {
		case e.Action == "output":
			if m := logLine.FindStringSubmatch(e.Output); m != nil {
				lastMessages[e.name()] = m[1]
			}
		case e.Action == "fail" && (e.Test != "" || !explained[e.Package]):
			r.failed, explained[e.Package] = append(r.failed, e.name()), true
		case e.Test == "":
		case e.Action == "pass":
			r.passed++
		case e.Action == "skip":
			r.skipped[cmp.Or(lastMessages[e.name()], "no reason given")]++
		}
		if e.Elapsed > 0 && e.Test != "" && !strings.Contains(e.Test, "/") {
			r.finished = append(r.finished, e)
		}
	}
}

func (r *report) String() string {
	var b strings.Builder
	slowest := slices.SortedFunc(slices.Values(r.finished), func(x, y event) int { return cmp.Compare(y.Elapsed, x.Elapsed) })
	b.WriteString("\nThe slowest tests:\n")
	for _, e := range slowest[:min(len(slowest), slowestShown)] {
		fmt.Fprintf(&b, "%7.1f s  %s\n", e.Elapsed, e.name())
	}
	if len(r.skipped) > 0 {
		b.WriteString("\nSkipped, by reason:\n")
	}
	skipped := 0
	mostFrequentFirst := func(x, y string) int { return cmp.Or(r.skipped[y]-r.skipped[x], strings.Compare(x, y)) }
	for _, reason := range slices.SortedFunc(maps.Keys(r.skipped), mostFrequentFirst) {
		fmt.Fprintf(&b, "%7d  %s\n", r.skipped[reason], reason)
		skipped += r.skipped[reason]
	}
	verdict := "PASS"
	if len(r.failed) > 0 {
		verdict = "FAIL"
		fmt.Fprintf(&b, "\nFailed:\n  %s\n", strings.Join(r.failed, "\n  "))
	}
	fmt.Fprintf(&b, "\n%s: %d passed, %d failed, %d skipped\n", verdict, r.passed, len(r.failed), skipped)
	return b.String()
}
