package main

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TargetsName selects all goals. The name of a single goal follows it, as in "targets jobs-1k".
const TargetsName = "targets"

// layout is the arrangement of the nodes in a run.
type layout int

const (
	oneNode layout = iota
	// pairWithOneCopy and pairWithTwoCopies have the publishers on one node and the subscribers on the other.
	pairWithOneCopy
	pairWithTwoCopies
)

// Goal is a workload with a target for its CPU time.
type Goal struct {
	Name, title string
	layout      layout
	spec        Spec
	// limit is the target, as a multiple of the CPU time of release 0.9.0.
	limit float64
	// stages are those whose share of the CPU time is limited to maxShare.
	stages []*stage
}

const (
	maxShare = 0.15
	// maxNoise is the ratio up to which a figure counts as unchanged.
	maxNoise = 1.1
)

// Goals returns the workloads that have a target.
func Goals(t Times) []Goal {
	scenarios := Scenarios(t)
	find := func(name string) Spec {
		return scenarios[slices.IndexFunc(scenarios, func(sc Scenario) bool { return sc.Name == name+versionName(packet.V311) })].Spec
	}
	sizeJobs := func(bytes int) Spec {
		s := newJobSpec(t)
		s.PayloadBytes, s.Measure = bytes, 2*t.Measure // the rounds share a store, and together cause compactions
		return s
	}
	paceJobs := func(rate int) Spec {
		s := sizeJobs(Payload)
		s.Kind, s.Rate = Rate, rate
		return s
	}
	withCleanPublishers := func(s Spec) Spec {
		s.DurablePublishers = false
		return s
	}
	backlog, large, paced := newJobSpec(t), sizeJobs(16<<10), paceJobs(500)
	backlog.Kind, backlog.PayloadBytes, backlog.Waiting = Backlog, 1<<10, t.scaleBacklog(200_000)
	large.Window = 200 / large.Publishers
	paced.PayloadBytes = 1 << 10
	group := find("shared 10→5 QoS 1")
	crowded := group
	crowded.Window = 6000 / group.Publishers
	both, lock := []*stage{lockStage, committerStage}, []*stage{lockStage}
	goals := []Goal{
		{"backlog", "Jobs of 1 KB that wait, and then drain", pairWithTwoCopies, backlog, 0.75, nil},
		{"jobs-256", "Jobs of 256 bytes, full load", pairWithTwoCopies, sizeJobs(256), maxNoise, both},
		{"jobs-1k", "Jobs of 1 KB, full load", pairWithTwoCopies, sizeJobs(1 << 10), 0.55, both},
		{"jobs-16k", "Jobs of 16 KB, full load", pairWithTwoCopies, sizeJobs(16 << 10), 0.3, both},
		{"clean-64", "Clean publishers, 64 bytes, full load", pairWithTwoCopies, withCleanPublishers(sizeJobs(Payload)), maxNoise, both},
		{"clean-16k", "Clean publishers, 16 KB, 200 outstanding", pairWithTwoCopies, withCleanPublishers(large), maxNoise, both},
		{"clean-500", "Clean publishers, 1 KB, 500 a second", pairWithTwoCopies, withCleanPublishers(paced), maxNoise, nil},
		{"clean-group", "Clean group", oneNode, group, maxNoise, lock},
		{"fan-in", "Fan-in at QoS 1", oneNode, find("fan-in 100→1 QoS 1"), maxNoise, nil},
		{"jobs-lone", "Jobs at 5 a second", pairWithTwoCopies, paceJobs(5), maxNoise, nil},
		{"jobs-light", "Jobs at 40 a second", pairWithTwoCopies, paceJobs(40), maxNoise, nil},
		{"jobs-500", "Jobs of 1 KB at 500 a second", pairWithTwoCopies, paced, 0.8, nil},
		{"jobs-64", "Jobs of 64 bytes, full load", pairWithTwoCopies, sizeJobs(Payload), maxNoise, both},
		{"durable-pairs", "Durable pairs across nodes", pairWithOneCopy, find("persistent 10→10 QoS 1"), maxNoise, both},
		{"clean-6000", "Clean group, 6,000 outstanding", oneNode, crowded, maxNoise, lock},
		{"connects", "Connects", oneNode, find("5,000 connects"), maxNoise, nil},
		{"fleet", "2,000 pairs at a light load", oneNode, find("fleet 2,000→2,000 QoS 1"), maxNoise, nil},
	}
	for i := range goals {
		goals[i].spec.Whole = true
		goals[i].spec.Patience = time.Minute
	}
	return goals
}
