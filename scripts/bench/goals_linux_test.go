package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/pprof/profile"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

var testTimes = Times{Warmup: 10 * time.Millisecond, Measure: 100 * time.Millisecond}

func expectTexts(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("no %q in:\n%s", text, got)
		}
	}
}

func TestGoals(t *testing.T) {
	t.Parallel()
	l := newTestLauncher(t)
	l.Bin = findPrograms(t)
	runner := GoalRunner{Launcher: l, Against: l.Bin, Profiles: t.TempDir(), Rounds: 1, Log: t.Output()}
	all, err := runner.Run(t.Context(), Goals(testTimes), func(name string) bool { return name == "targets jobs-light" })
	if err != nil || len(all) != 1 {
		t.Fatalf("%d results, error %v", len(all), err)
	}
	for _, c := range jobCounts {
		if n := all[0].this[0].Counts[c.title]; n <= 0 && c.title != diskCount { // the data may be in memory
			t.Errorf("%s for a job: %v", c.title, n)
		}
	}
	if _, err := os.Stat(filepath.Join(runner.Profiles, "jobs-light-2.pprof")); err != nil {
		t.Error(err)
	}
}

func TestMarkdownGoals(t *testing.T) {
	round := func(cpu float64, mib int64, batches float64) Result {
		return Result{Units: 1e6, Seconds: 2, CPU: cpu, RSS: mib << 20, P99: time.Millisecond, Counts: map[string]float64{"Batches": batches}}
	}
	var b strings.Builder
	MarkdownGoals(&b, []GoalResult{{
		Goal:   Goal{title: "Jobs", limit: 0.6},
		this:   series{round(9, 30, 2), round(4, 30, 2), round(5, 30, 2)},
		other:  series{round(10, 20, 4), round(10, 20, 4), round(10, 20, 4)},
		peers:  map[string]series{"flashmq": {round(3, 10, 0)}},
		shares: map[*stage]float64{lockStage: 0.1, committerStage: 0.2},
	}})
	expectTexts(t, b.String(),
		"| Jobs | 500000 | 5.0 µs | 10.0 µs | 0.50 × (0.40–0.90) | 0.60 × | 30 MiB, 1.50 × | 1.0 ms, 1.00 × | 10 % | 20 % | memory, committer | 3.0 µs |",
		"| Jobs | – | 2.00 | – | – | – | – |", "| The same in the other build | – | 4.00 |")
}

func TestShares(t *testing.T) {
	committer := []*profile.Location{{Line: []profile.Line{{Function: &profile.Function{Name: committerFunction}}}}}
	p := &profile.Profile{Sample: []*profile.Sample{
		{Value: []int64{5}},
		{Value: []int64{2}, Location: committer},
		{Value: []int64{1}, Location: committer, Label: map[string][]string{txn.ProfileLabel: {"locked"}}},
	}}
	for s, want := range map[*stage]float64{lockStage: 1.0 / 8, committerStage: 3.0 / 8} {
		if got, err := s.measureShare(p); got != want || err != nil {
			t.Errorf("share of the %s: %v, %v; want %v", s.name, got, err, want)
		}
		if got, err := s.measureShare(&profile.Profile{Sample: p.Sample[:1]}); err == nil {
			t.Errorf("a profile without the %s gives the share %v instead of an error", s.name, got)
		}
	}
}

func TestCommitterFunctionExists(t *testing.T) {
	program, err := os.ReadFile(filepath.Join(findPrograms(t), "broker"))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(program, []byte(committerFunction+"\x00")) {
		t.Errorf("the broker has no function %s; update committerFunction", committerFunction)
	}
}

// runReplicated returns the log and the tables of a short round.
func runReplicated(t *testing.T, l *Launcher, names ...string) string {
	t.Helper()
	var b strings.Builder
	r := Replicated{Launcher: l, Times: testTimes, Rounds: 1, Log: &b}
	all, err := r.Run(t.Context(), func(name string) bool { return slices.Contains(names, name) })
	if errors.Is(err, errCopyBehind) {
		t.Skipf("the machine is too busy: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	MarkdownReplicated(&b, all)
	return b.String()
}

func TestReplicated(t *testing.T) {
	t.Parallel()
	l := newTestLauncher(t)
	l.Bin = findPrograms(t)
	got := runReplicated(t, l, "replicated jobs", "replicated rabbitmq")
	expectTexts(t, got, "| Full load |", "| 500 a second |", "| Backlog |", "| This broker, QoS 2 jobs | 2 | 2 | yes |", "skipping replicated rabbitmq")
}

func TestSystemReplicatedNATS(t *testing.T) {
	requireOtherBrokers(t)
	l := newTestLauncher(t)
	var err error
	if l.NATS, err = exec.LookPath("nats-server"); err != nil {
		t.Skip(err)
	}
	if version, _ := exec.CommandContext(t.Context(), l.NATS, "--version").Output(); regexp.MustCompile(`v2\.\d\.`).Match(version) {
		t.Skipf("%s cannot sync each message; that needs 2.10", strings.TrimSpace(string(version)))
	}
	expectTexts(t, runReplicated(t, l, "replicated nats-sync"), "| nats-server 2.")
}

func TestSystemReplicatedRabbitMQ(t *testing.T) {
	requireOtherBrokers(t)
	l := newTestLauncher(t)
	var err error
	if l.RabbitMQ, err = FindRabbitMQ(); err != nil {
		t.Skip(err)
	}
	if got := runReplicated(t, l, "replicated rabbitmq"); !regexp.MustCompile(`\| RabbitMQ (3\.1\d|4\.\d+)\.`).MatchString(got) {
		t.Errorf("no row has a supported version of RabbitMQ:\n%s", got)
	}
}
