package readiness

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// monitorInterval is the usual time between two scrapes of the metrics.
const monitorInterval = 15 * time.Second

// Monitor turns FindWeaknesses into metrics. It asks the other nodes in the background, because a scrape must not wait for them.
type Monitor struct {
	fetch      Fetch
	isInCharge func() bool
	latest     atomic.Pointer[pb.ShowClusterResponse]
}

// NewMonitor registers the metrics. They are 0 while isInCharge returns false, so that only one node raises an alert.
func NewMonitor(r *metrics.Registry, fetch Fetch, isInCharge func() bool) *Monitor {
	m := &Monitor{fetch: fetch, isInCharge: isInCharge}
	for _, kind := range listWeaknessKinds() {
		isOfKind := func(w Weakness) bool { return w.Kind == kind && w.Weight > Remark }
		r.Gauge("cluster_weakness", "The value is 1 on the leader while the cluster may not survive the next failure for the given reason.",
			oneWhile(func() bool { return slices.ContainsFunc(FindWeaknesses(m.readView()), isOfKind) }),
			metrics.Label{Name: "reason", Value: string(kind)})
	}
	r.Gauge("cluster_voter_lag_seconds", "How far the slowest running voter is behind the leader, in seconds. "+
		"Only the leader reports it, and not in a plain pair.", m.measureLag)
	return m
}

// Run keeps the metrics current until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for cadence.Sleep(ctx, monitorInterval) {
		m.Refresh(ctx)
	}
}

// Refresh judges the cluster once. After an error, the previous judgement stands.
func (m *Monitor) Refresh(ctx context.Context) {
	if !m.isInCharge() {
		m.latest.Store(nil)
		return
	}
	if view, err := m.fetch(ctx); err == nil {
		m.latest.Store(view)
	}
}

// readView returns nil, which has no members, if there is no judgement.
func (m *Monitor) readView() *pb.ShowClusterResponse {
	if view := m.latest.Load(); view != nil && m.isInCharge() {
		return view
	}
	return nil
}

func (m *Monitor) measureLag() (seconds int64) {
	for _, voter := range listVoters(m.readView()) {
		if voter.GetRunning() {
			seconds = max(seconds, voter.GetLagTime().GetSeconds())
		}
	}
	return seconds
}
