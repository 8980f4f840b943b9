package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// TestMain lets the test program be the processes that a suite starts.
func TestMain(m *testing.M) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var err error
	switch {
	case len(os.Args) == 2 && os.Args[1] == LoadRole:
		err = RunLoad(ctx, os.Stdin, os.Stdout)
	case len(os.Args) == 3 && os.Args[1] == MochiRole:
		err = RunMochi(ctx, os.Args[2])
	case len(os.Args) == 4 && os.Args[1] == HookedRole:
		err = RunHooked(ctx, os.Args[2], os.Args[3], os.Stdout)
	default:
		stop()
		settleSeconds = 1
		os.Exit(clustertest.Main(m))
	}
	stop()
	if err != nil {
		panic(err)
	}
}

func TestSuiteMeasuresAndLeavesNoProcess(t *testing.T) {
	var log strings.Builder
	s := &Suite{Launcher: newTestLauncher(t), Rounds: 2, Brokers: []string{Mochi}, Log: &log}
	spec := short(t, "", Spec{Kind: Flow, Shape: Pair, Version: 4, Publishers: 1, Subscribers: 1, Window: 4})
	servers := map[string]*Server{}
	sc := Scenario{Name: "small", Spec: spec}
	if _, err := s.one(t.Context(), sc, servers, Mochi); err != nil {
		t.Fatal(err)
	}
	pid := servers[Mochi].PID()
	stopAll(servers)
	if err := syscall.Kill(pid, 0); err == nil {
		t.Error("the broker still runs")
	}
	all, err := s.Run(t.Context(), sc, sc)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 2 {
		t.Fatalf("%d measurements", len(all))
	}
	m := all[1]
	if n, ok := m.Median(Mochi, func(r Result) float64 { return float64(r.Units) }); !ok || n == 0 || len(m.Rounds) != 2 {
		t.Errorf("measured %+v, log %s", m, log.String())
	}
}

func TestFailedRunIsReported(t *testing.T) {
	var log strings.Builder
	s := &Suite{Launcher: newTestLauncher(t), Rounds: 1, Brokers: []string{Mochi}, Log: &log}
	spec := short(t, "", Spec{Kind: "nothing"})
	all, err := s.Run(t.Context(), Scenario{Name: "small", Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	m := all[0]
	if !strings.Contains(m.Failures[Mochi], "no kind of run") || !strings.Contains(log.String(), "no kind of run") {
		t.Errorf("failures %v, log %s", m.Failures, log.String())
	}
}

func TestServerThatDoesNotStart(t *testing.T) {
	l := newTestLauncher(t)
	l.Mosquitto = "/bin/false"
	if _, err := l.Start(t.Context(), Mosquitto); err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the end of the broker was not noticed: %v", err)
	}
}

var otherBrokers = flag.Bool("other-brokers", false, "run the benchmarks of the other brokers that are installed, at a small size")

// requireOtherBrokers keeps the result of CI independent of the brokers that a machine happens to have.
func requireOtherBrokers(t *testing.T) {
	t.Helper()
	if !*otherBrokers {
		t.Skip("benchmarks another broker; make bench runs it")
	}
}

func TestSystemNATS(t *testing.T) {
	requireOtherBrokers(t)
	l := newTestLauncher(t)
	var err error
	if l.NATS, err = exec.LookPath("nats-server"); err != nil { // to build it takes longer than all other tests here
		t.Skip(err)
	}
	spec := short(t, "", Spec{Kind: Flow, Shape: All, Version: 4, Publishers: 2, Subscribers: 2, Window: 4})
	all, err := (&Suite{Launcher: l, Rounds: 1, Brokers: []string{NATS}, Log: t.Output()}).Run(t.Context(), Scenario{Name: "small", Spec: spec})
	if err != nil || len(all[0].Rounds[0]) != 1 {
		t.Errorf("measured %+v, error %v", all, err)
	}
}

func TestPairBesideFlood(t *testing.T) {
	l, server := startOurs(t)
	pair := short(t, server.Address, Spec{
		Kind: Rate, Shape: Pair, Version: 4, QoS: 1, Publishers: 1, Subscribers: 1, Window: 100, Rate: 400, AtSocket: true,
	})
	pair.PID, pair.First = server.PID(), 50
	got, flood, err := l.besideFlood(t.Context(), pair, priorities{})
	if err != nil {
		t.Fatal(err)
	}
	if got.Units < 50 || got.P50 <= 0 || got.P99 > time.Minute || flood.Units == 0 {
		t.Errorf("measured %+v beside %+v", got, flood)
	}
}

func TestRunningBroker(t *testing.T) {
	l, server := startOurs(t)
	running, err := ParseRunning(fmt.Sprintf("mine=%s,%d", server.Address, server.PID()))
	if err != nil {
		t.Fatal(err)
	}
	l.Running = []Running{running}
	spec := short(t, "", Spec{
		Kind: Flow, Shape: Pair, Version: 4, QoS: 1, Publishers: 2, Subscribers: 2, Window: 4, Persistent: true, PayloadBytes: 16 << 10,
	})
	all, err := (&Suite{Launcher: l, Rounds: 2, Brokers: []string{"mine"}, Log: t.Output()}).Run(t.Context(), Scenario{Name: "small", Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	if last := all[0].Rounds[1]["mine"]; last.Units == 0 || last.CPU == 0 {
		t.Errorf("measured %+v", all)
	}
	if err := syscall.Kill(server.PID(), 0); err != nil {
		t.Errorf("the broker was stopped: %v", err)
	}
	for _, text := range []string{"", "mine", "mine=127.0.0.1,7", "mine=127.0.0.1:1883", "=127.0.0.1:1883,7", "mosquitto=127.0.0.1:1883,7"} {
		if _, err := ParseRunning(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
