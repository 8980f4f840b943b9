package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// ReplicatedName selects all clusters of Replicated. The name of a single one follows it, as in "replicated rabbitmq".
const ReplicatedName = "replicated"

// RabbitMQ is a broker that only Replicated measures.
const RabbitMQ = "rabbitmq"

const (
	// replicatedNodes is the smallest cluster in which nats-server and RabbitMQ survive the loss of a node.
	replicatedNodes   = 3
	replicatedRate    = 500
	replicatedBacklog = 50_000
	// peerStartTime limits the start of a cluster of another broker.
	peerStartTime = 5 * time.Minute
)

// Replicated measures durable, replicated messages on clusters of different brokers, one cluster at a time.
type Replicated struct {
	Launcher *Launcher
	Times    Times
	Rounds   int
	Log      io.Writer
}

// contestant is a broker in one configuration.
type contestant struct {
	name, title   string
	nodes, copies int
	syncs         string // whether it syncs a message to disk before it acknowledges it
	spec          Spec
	// start returns errNotInstalled if the program is missing.
	start func(ctx context.Context, dir string, nodes int) (replicatedCluster, error)
}

var errNotInstalled = errors.New("the program is not installed")

// replicatedCluster is the running nodes of a contestant.
type replicatedCluster interface {
	// describe returns the name and version of the broker.
	describe() string
	// listNodes returns the MQTT address and the process of each node.
	listNodes() []Running
	// verifyCopies fails unless the cluster has replicated the messages of all runs. The sessions of the last run still exist.
	verifyCopies(ctx context.Context, s Spec, messages int64) error
	stop()
}

// ReplicatedResult has the measurements of a contestant.
type ReplicatedResult struct {
	contestant
	broker               string
	full, paced, backlog series
}

// listContestants uses pairs at QoS 1 for the comparison, because neither of the other brokers has shared subscriptions, and
// RabbitMQ lacks QoS 2.
func (r *Replicated) listContestants() []contestant {
	jobs := newJobSpec(r.Times)
	jobs.PayloadBytes = 1 << 10
	pairs := jobs
	pairs.Shape, pairs.QoS, pairs.Subscribers, pairs.DurablePublishers = Pair, 1, pairs.Publishers, false
	longJobs := jobs // the windows of new workers grow slowly on slow hardware
	longJobs.Warmup, longJobs.Measure = 2*jobs.Warmup, 2*jobs.Measure
	l := r.Launcher
	ours, slow := ourStarter{bin: l.Bin}, ourStarter{l.Bin, hardware{sync: 5 * time.Millisecond, roundTrip: 2 * time.Millisecond}}
	return []contestant{
		{"jobs", "QoS 2 jobs", 2, 2, "yes", jobs, ours.start},
		{"slow", "QoS 2 jobs, 5 ms syncs and 2 ms round trip", 2, 2, "yes", longJobs, slow.start},
		{"pairs", "QoS 1", replicatedNodes, 2, "yes", pairs, ours.start},
		{NATS + "-default", "QoS 1", replicatedNodes, replicatedNodes, "no", pairs, natsStarter{l.NATS, "2m"}.start},
		{NATS + "-sync", "QoS 1", replicatedNodes, replicatedNodes, "yes", pairs, natsStarter{l.NATS, "always"}.start},
		{RabbitMQ, "QoS 1", replicatedNodes, replicatedNodes, "yes", pairs, l.startRabbitMQ},
	}
}

// WantsReplicatedNATS reports whether Replicated.Run needs nats-server.
func WantsReplicatedNATS(want func(name string) bool) bool {
	return isWanted(want, ReplicatedName, NATS+"-default") || isWanted(want, ReplicatedName, NATS+"-sync")
}

// isWanted reports whether want selects a set of measurements, or this part of it.
func isWanted(want func(name string) bool, set, part string) bool {
	return want(set) || want(set+" "+part)
}

// Run measures the contestants that want selects. It returns the results of the others even if one fails.
func (r *Replicated) Run(ctx context.Context, want func(name string) bool) (all []ReplicatedResult, failures error) {
	for _, c := range r.listContestants() {
		if !isWanted(want, ReplicatedName, c.name) {
			continue
		}
		result, err := r.measure(ctx, c)
		switch {
		case ctx.Err() != nil:
			return all, ctx.Err()
		case errors.Is(err, errNotInstalled):
			fmt.Fprintf(r.Log, "skipping %s %s: %v\n", ReplicatedName, c.name, err)
		case err != nil:
			failures = errors.Join(failures, fmt.Errorf("%s %s: %w", ReplicatedName, c.name, err))
		default:
			all = append(all, result)
		}
	}
	return all, failures
}

func (r *Replicated) measure(ctx context.Context, c contestant) (ReplicatedResult, error) {
	result := ReplicatedResult{contestant: c}
	dir := filepath.Join(r.Launcher.Dir, c.name)
	defer os.RemoveAll(dir)
	cluster, err := c.start(ctx, dir, c.nodes)
	if err != nil {
		return result, err
	}
	defer cluster.stop()
	result.broker = cluster.describe()
	s, nodes := c.spec, cluster.listNodes()
	s.Whole = true
	s.PublishAt, s.Address, s.PID = nodes[0].Address, nodes[1].Address, nodes[0].PID
	for _, n := range nodes[1:] {
		s.Also = append(s.Also, n.PID)
	}
	var messages int64
	s.Rate, s.Waiting = replicatedRate, r.Times.scaleBacklog(replicatedBacklog)
	loads := []struct { // the light load comes first, so that it does not pay for cleaning up after the others
		kind    Kind
		results *series
	}{{Rate, &result.paced}, {Flow, &result.full}, {Backlog, &result.backlog}}
	runs := len(loads) * r.Rounds
	for run := range runs {
		load := loads[run/r.Rounds]
		s.Kind, s.KeepsSessions = load.kind, run == runs-1
		got, err := r.Launcher.load(ctx, s)
		if err != nil {
			return result, err
		}
		fmt.Fprintf(r.Log, "  %s, %s: %d delivered, %s\n", c.name, s.Kind, got.Units, got.short())
		*load.results, messages = append(*load.results, got), messages+got.Units
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	if err := cluster.verifyCopies(ctx, s, messages); err != nil {
		return result, fmt.Errorf("checking the copies: %w", err)
	}
	return result, nil
}

// MarkdownReplicated writes the tables for docs/guides/sizing.md#performance.
func MarkdownReplicated(w io.Writer, all []ReplicatedResult) {
	if len(all) == 0 {
		return
	}
	writeLoad := func(load string, pick func(ReplicatedResult) series) {
		fmt.Fprintln(w)
		head := []string{load, "Nodes", "Copies", "Synced", "Messages/s", "Median", "p99", "Acknowledged", "CPU time"}
		table(w, head, func(row func(...string)) {
			for _, r := range all {
				s := pick(r)
				row(r.broker+", "+r.title, strconv.Itoa(r.nodes), strconv.Itoa(r.copies), r.syncs,
					fmt.Sprintf("%.0f", s.median(Result.perSecond)), fmt.Sprintf("%.1f ms", s.median(Result.p50Millis)),
					fmt.Sprintf("%.1f ms", s.median(Result.p99Millis)), fmt.Sprintf("%.1f ms", s.median(Result.ackMillis)),
					fmt.Sprintf("%.0f µs", s.median(Result.microsPerUnit)))
			}
		})
	}
	writeLoad("Full load", func(r ReplicatedResult) series { return r.full })
	writeLoad(fmt.Sprintf("%d a second", replicatedRate), func(r ReplicatedResult) series { return r.paced })
	fmt.Fprintln(w)
	table(w, []string{"Backlog", "Nodes", "Copies", "Synced", "Messages/s", "CPU time", "Peak memory"}, func(row func(...string)) {
		for _, r := range all {
			s := r.backlog
			row(r.broker+", "+r.title, strconv.Itoa(r.nodes), strconv.Itoa(r.copies), r.syncs, fmt.Sprintf("%.0f", s.median(Result.perSecond)),
				fmt.Sprintf("%.0f µs", s.median(Result.microsPerUnit)), fmt.Sprintf("%.0f MiB", s.median(Result.mebibytes)))
		}
	})
}
