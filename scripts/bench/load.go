package main

import (
	"context"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// Kind is the kind of a run.
type Kind string

// The kinds of runs.
const (
	// Flow publishes as fast as messages come out at the other end.
	Flow Kind = "flow"
	// Rate publishes Spec.Rate messages a second.
	Rate Kind = "rate"
	// Backlog publishes Spec.Waiting messages while the subscribers are offline, and then lets them receive those.
	Backlog Kind = "backlog"
	// Flood publishes as fast as the broker reads, without regard to lost messages.
	Flood Kind = "flood"
	// Connects opens Spec.Connections and measures until the last CONNACK.
	Connects Kind = "connects"
	// Idle opens Spec.Connections with one subscription each and looks at the
	// memory that they cost.
	Idle Kind = "idle"
)

// The shapes of flows.
const (
	Pair   = loadgen.Pair
	All    = loadgen.All
	Shared = loadgen.Shared
)

// Spec is one run against one broker. It travels to the load process as JSON.
type Spec struct {
	Kind    Kind
	Shape   loadgen.Shape
	Address string
	// PublishAt is where the publishers connect, if not to Address.
	PublishAt string
	// PID is the broker's process, whose CPU and memory are read. The CPU of Also, other nodes of
	// its cluster, is added.
	PID                     int
	Also                    []int
	Version                 byte // 4 or 5
	QoS                     byte
	Publishers, Subscribers int
	// Window bounds the messages of one publisher that are on their way.
	// Publishers write half of it at a time.
	Window int
	// AtSocket: latencies end where messages reach the subscriber's socket, not where it reads them.
	AtSocket bool
	// Persistent: the subscribers have durable sessions, which the run deletes at its end.
	Persistent bool
	// KeepsSessions leaves those sessions for an inspection.
	KeepsSessions bool
	// DurablePublishers have sessions too, in which the broker records their QoS 2 messages.
	DurablePublishers bool
	Rate              int
	// PayloadBytes is the size of each payload, if that is not Payload.
	PayloadBytes int
	// Connections of Connects and Idle, Parallel of them being opened at once.
	Connections, Parallel int
	Warmup, Measure       time.Duration
	// First makes a Flow measure its first messages, so many deliveries, instead of those of a time.
	First int64
	// Waiting is the number of messages in a Backlog.
	Waiting int64
	// Whole makes a run count all its messages, and the CPU time until the last is acknowledged. The count in a fixed time is
	// inexact when the latency is nearly as long, as on a busy machine.
	Whole bool
	// Patience is how long a run may go without any progress.
	Patience time.Duration
	// Counted are the nodes whose metrics are read for Result.Counts.
	Counted []clustertest.Config
}

// Payload is the usual size of a payload.
const Payload = 64

// Result has the measurements of a run.
type Result struct {
	// Units are the deliveries, or connections, of the measured time.
	Units int64
	// Seconds is the measured time, CPU the time that the broker used in it (user and system, from
	// /proc).
	Seconds, CPU float64
	// P50 and P99 are from publisher to subscriber.
	P50, P99 time.Duration
	// AckP50 is from PUBLISH to PUBACK or PUBCOMP.
	AckP50 time.Duration
	// Counts has the work of Spec.Counted for one delivery, by the titles of jobCounts.
	Counts map[string]float64
	// RSS is the broker's at the end, RSSBefore that before the first connection.
	RSS, RSSBefore int64
}

// PerUnits is the broker's CPU seconds for 100,000 deliveries or connections.
func (r Result) PerUnits() float64 {
	if r.Units == 0 {
		return 0
	}
	return r.CPU / float64(r.Units) * 100_000
}

// PerConnection is the resident memory in bytes that one connection costs.
func (r Result) PerConnection() float64 {
	if r.Units == 0 {
		return 0
	}
	return float64(r.RSS-r.RSSBefore) / float64(r.Units)
}

// Run makes one run. It returns when everything that was published has
// arrived exactly as often and in the order that it should, or with an error.
func Run(ctx context.Context, s Spec) (Result, error) {
	switch s.Kind {
	case Flow, Rate:
		return runFlow(ctx, s)
	case Backlog:
		return runBacklog(ctx, s)
	case Flood:
		return runFlood(ctx, s)
	case Connects, Idle:
		return runMany(ctx, s)
	}
	return Result{}, fmt.Errorf("no kind of run is called %q", s.Kind)
}

// cpu is the time that the broker's processes have used.
func (s Spec) cpu() (sum float64, err error) {
	for _, pid := range append([]int{s.PID}, s.Also...) {
		n, err := cpuSeconds(pid)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// sumOverProcesses adds up a figure of each of the broker's processes.
func (s Spec) sumOverProcesses(read func(pid int) (int64, error)) (sum int64, err error) {
	for _, pid := range append([]int{s.PID}, s.Also...) {
		n, err := read(pid)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}
