package simulation_test

import (
	"context"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// tariff limits one kind of work. Its rates apply to each node of the cluster.
type tariff struct {
	name                                     string
	read                                     func(simulation.Effort) int64
	perRequest, perByte, perStart, perSecond int64
}

// The rates are at least twice the highest that were seen, and about five times the usual ones. DESIGN.md has them too.
var tariffs = []tariff{
	{"transactions", func(e simulation.Effort) int64 { return e.Transactions }, 5, 0, 100, 40},
	{"timer calls", func(e simulation.Effort) int64 { return e.TimerCalls }, 1, 0, 10, 5},
	{"link writes", func(e simulation.Effort) int64 { return e.LinkWrites }, 5, 0, 300, 150},
	{"link bytes", func(e simulation.Effort) int64 { return e.LinkBytes }, 2000, 10, 200_000, 20_000},
	{"stored bytes", func(e simulation.Effort) int64 { return e.StoredBytes }, 1000, 5, 5000, 200},
}

const (
	// effortSeconds is the time over which work is compared. A quiet minute thus does not pay for a later storm.
	effortSeconds = 30
	// causeSeconds is the time for which a request can explain work, because a fault may hold its message back.
	causeSeconds = 90
)

// checkEffort returns an error if the brokers have done more than a multiple of the tariffs. There is a sample for each second.
func checkEffort(samples []simulation.Effort, multiple int) error {
	ago := func(seconds int) simulation.Effort { return samples[max(len(samples)-1-seconds, 0)] }
	cause, from, to := ago(causeSeconds), ago(effortSeconds), ago(0)
	requests, bytes, starts := to.Requests-cause.Requests, to.ClientBytes-cause.ClientBytes, to.Starts-from.Starts
	for _, t := range tariffs {
		limit := int64(multiple) * (t.perRequest*requests + t.perByte*bytes + t.perStart*starts + t.perSecond*effortSeconds)
		if done := t.read(to) - t.read(from); done > limit {
			return fmt.Errorf("%d %s for %d requests within %d s; the limit is %d", done, t.name, requests, effortSeconds, limit)
		}
	}
	return nil
}

// watchEffort checks the work every second until ctx ends. Work that multiplies would keep the run from ending, so it is not enough to
// look afterwards.
func (w *workload) watchEffort(ctx context.Context) {
	samples := []simulation.Effort{{}}
	multiple := len(w.c.Nodes)
	// These settings ask for the work: a failover after each late packet, or a whole new copy after each interruption.
	if w.plan.isHasty() || w.plan.isSet("message_store.max_copy_log", "0", "4KB") {
		multiple *= 10
	}
	for cadence.Pause(ctx, time.Second) {
		sample := w.c.Effort()
		sample.Requests += w.builtInJobs.Load() // a built-in member acknowledges without a packet
		samples = append(samples, sample)
		if err := checkEffort(samples, multiple); err != nil {
			w.fail(record.KindCost, "at %.0f: %v", w.c.History.Now().Seconds(), err)
			for _, n := range w.nodes() {
				if w.tryReserve(n) {
					n.Kill()
					w.release(n)
				}
			}
			return
		}
	}
}
