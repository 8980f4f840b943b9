package main

import (
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

func TestCluster(t *testing.T) {
	t.Parallel()
	if clustertest.RaceEnabled {
		t.Skip("the race detector makes the measured brokers too slow")
	}
	bin, dir := findPrograms(t), t.TempDir()
	c := Cluster{Bin: bin, Dir: dir, Log: t.Output(), Sizes: ClusterSizes{
		Times: Times{Warmup: 10 * time.Millisecond, Measure: 100 * time.Millisecond}, Rounds: 1, Rate: 100 * time.Millisecond,
		Sessions: 20, Queued: 100, Nodes: []int{2}, Members: 30, Backlog: 1000,
	}}
	rows, err := c.Run(t.Context(), func(name string) bool { return name == ClusterName })
	if err != nil {
		t.Fatal(err)
	}
	more, err := c.Admin(t.Context(), func(name string) bool { return name == AdminName })
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	MarkdownCluster(&b, append(rows, more...))
	for _, want := range []string{
		"CPU of both nodes", "p50 of PUBACK", "first SUBACK after", "SUBSCRIBEs per second", "200 subscriptions of 20 durable sessions",
		"with 100 queued messages, in order", "2 nodes: idle", "3 nodes, 200 subscriptions: idle",
		"with 30 members", "backlog of 1000 jobs", "of an MQTT worker's at QoS 1",
		"process from start to exit", "of one client id", "regular expression over all", "memory of mqadmin", "while searches follow", "batch count=20",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in:\n%s", want, b.String())
		}
	}
	var log strings.Builder
	l := newTestLauncher(t)
	l.Bin = bin
	builds := Builds{This: l, Other: l, Rounds: 2, Log: &log}
	spec := Spec{Kind: Flow, Shape: Pair, Version: 4, Publishers: 1, Subscribers: 1, Window: 4, Patience: time.Minute}
	if err := builds.Run(t.Context(), Scenario{Name: "small", Spec: spec}); err != nil || !strings.Contains(log.String(), "2 rounds") {
		t.Errorf("comparing two builds: %q, %v", log.String(), err)
	}
}

func TestInterval(t *testing.T) {
	var v []float64
	for i := range 100 {
		v = append(v, float64((i*37)%100+1))
	}
	if low, middle, high := interval(v); low != 41 || middle != 50.5 || high != 60 {
		t.Errorf("%v, %v, %v", low, middle, high)
	}
}

func TestPauses(t *testing.T) {
	begin := time.Unix(1000, 0)
	var w times
	for _, ms := range []int{-900, -100, 50, 60, 400, 410} {
		w.list = append(w.list, begin.Add(time.Duration(ms)*time.Millisecond))
	}
	if got, want := w.pause(begin), 340*time.Millisecond; got != want {
		t.Errorf("longest pause %v, want %v", got, want)
	}
	if got, want := w.first(begin), 50*time.Millisecond; got != want {
		t.Errorf("first after %v, want %v", got, want)
	}
	if got := w.first(begin.Add(time.Hour)); got >= 0 {
		t.Errorf("first after %v, want none", got)
	}
}
