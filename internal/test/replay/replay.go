// Package replay runs a test in virtual time, with the same history in every run. That needs the overlay of scripts/replay, whose
// DESIGN.md explains both parts. Without the overlay, Test is synctest.Test.
package replay

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

var (
	schedule = flag.Uint64("schedule", 0, "selects one of the many orders in which the goroutines of a seed can run")
	selected = flag.String("replay", "", "full name of the only test to run; its history is printed")
	trace    = flag.String("trace-file", "", "file that gets a line for each write to the network")
)

// Main runs the tests of a package, and returns the exit code.
func Main(m interface{ Run() int }) int {
	flag.Parse()
	if *selected == "" {
		return m.Run()
	}
	outcome := Process{Test: *selected, Flags: ListFlags()}.Run()
	fmt.Print(outcome.Output)
	if outcome.Err != nil {
		fmt.Println(outcome.Err)
		return 1
	}
	return 0
}

// Schedule returns the value of the flag -schedule.
func Schedule() uint64 { return *schedule }

// Test runs body in a bubble of testing/synctest. With the overlay, the whole of t runs again in a new process, and only that process
// calls body. A test that needs the results of body afterwards begins with Delegate.
func Test(t *testing.T, seed uint64, body func(*testing.T)) {
	t.Helper()
	if !IsExact() {
		synctest.Test(t, body)
	} else if !Delegate(t) {
		runSeeded(t, seed, body)
	}
}

// requiredVariable is set by scripts/test.sh, which always applies the overlay to the packages that use it.
const requiredVariable = "REPLAY_REQUIRED"

// RequireOverlay ends a test that makes no sense without the overlay. It skips the test in a plain "go test". It fails the test if the
// overlay was asked for, because scripts/replay writes an empty one for a toolchain that it does not know.
func RequireOverlay(t *testing.T) {
	t.Helper()
	switch {
	case IsExact():
	case os.Getenv(requiredVariable) != "":
		t.Fatal(`the replay overlay is empty, so no seed can be repeated; "go run ./scripts/replay" says why`)
	default:
		t.Skip("needs the overlay; make simulations applies it")
	}
}

// delegated has the tests whose process has run. It has run all their bubbles.
var delegated sync.Map

// Delegate runs t in a new process. It returns false if the caller has to run the test itself.
func Delegate(t *testing.T) bool {
	t.Helper()
	if !IsExact() || FindOwnTest() != "" {
		return false
	}
	if _, hasRun := delegated.LoadOrStore(t, true); hasRun {
		return true
	}
	p := Process{Test: t.Name(), Flags: ListFlags()}
	outcome := p.Run()
	t.Log(outcome.Output)
	if outcome.Err != nil {
		t.Fatalf("%v\nrun it with: %s", outcome.Err, p.formatCommand())
	}
	return true
}

// FindOwnTest returns the name of the test for which a Process has started this program, or "".
func FindOwnTest() string { return os.Getenv(testVariable) }

// ListFlags returns the flags of this program that a Process should inherit.
func ListFlags() (flags []string) {
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.short" || f.Name != "replay" && !strings.HasPrefix(f.Name, "test.") {
			flags = append(flags, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	return flags
}
