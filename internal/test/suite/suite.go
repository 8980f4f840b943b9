// Package suite has the rules that the tests of all packages share. It imports nothing from this
// module, so that any test can use it.
package suite

import (
	"regexp"
	"testing"
	"time"
)

// scripts/test.sh selects the system tests with the same prefix.
var systemName = regexp.MustCompile(`^TestSystem[A-Z]`)

// RequireSystemName fails a test that `make test` would run. A helper calls it before it starts a
// program that is not part of this project.
func RequireSystemName(t testing.TB) {
	t.Helper()
	if _, isTest := t.(*testing.T); isTest && !systemName.MatchString(t.Name()) {
		t.Fatalf("%s needs another program; name it TestSystemXxx, so that make test leaves it to the slow tests", t.Name())
	}
}

// CPUTime returns the processor time that this process uses while work runs. Unlike the time on the
// clock, it does not grow while other processes have the processors. The test must not be parallel.
func CPUTime(t testing.TB, work func()) time.Duration {
	t.Helper()
	read := func() time.Duration {
		used, err := readCPUTime()
		if err != nil {
			t.Fatalf("reading the processor time: %v", err)
		}
		return used
	}
	before := read()
	work()
	return read() - before
}
