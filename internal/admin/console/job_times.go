package console

import (
	"context"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// This file has the charts of how long the jobs of a group wait and run.

// histogram has the durations that the nodes have measured since they started.
type histogram struct {
	ID, Title, metric string
	// Noun names the thing that Total counts, in the singular: a wait is measured for each job, and a run for each attempt.
	Noun   string
	Total  int64
	sum    int64
	counts []int64 // for each of groupinfo.TimeBounds, and for the longer durations
	// Missing are the nodes that did not answer.
	Missing []string
}

// bucket is one bar of a histogram.
type bucket struct {
	Label string
	Count int64
}

func (r *request) readTimes(g *pb.Group) []histogram {
	all := []histogram{
		{ID: "wait", Title: "Time until the first attempt", Noun: "job", metric: "group_job_wait_microseconds"},
		{ID: "run", Title: "Duration of an attempt", Noun: "attempt", metric: "group_job_run_microseconds"},
	}
	req := &pb.ShowMetricsRequest{Names: []string{all[0].metric, all[1].metric}, Labels: []*pb.Label{
		{Name: "group", Value: g.GetName()}, {Name: "topic", Value: g.GetTopic()}, {Name: "mountpoint", Value: g.GetMountpoint()},
	}}
	var nodes []string
	for _, p := range g.GetPartitions() {
		nodes = append(nodes, p.GetNode())
	}
	for _, a := range fanout.AskEach(r.Context(), nodes, func(ctx context.Context, _ string) (*pb.ShowMetricsResponse, error) {
		return pb.NewMetricsServiceClient(r.conn).ShowMetrics(ctx, req)
	}) {
		for i := range all {
			if a.Err != nil {
				all[i].Missing = append(all[i].Missing, a.Node)
			}
			all[i].add(a.Value.GetMetrics())
		}
	}
	return all
}

// add takes the cumulative buckets of one node.
func (h *histogram) add(metrics []*pb.Metric) {
	if h.counts == nil {
		h.counts = make([]int64, len(groupinfo.TimeBounds())+1)
	}
	for _, m := range metrics {
		buckets, below := m.GetHistogram().GetBuckets(), int64(0)
		if m.GetName() != h.metric || len(buckets) != len(h.counts) {
			continue
		}
		for i, b := range buckets {
			h.counts[i] += int64(b.GetCount()) - below
			below = int64(b.GetCount())
		}
		h.Total += below
		h.sum += m.GetHistogram().GetSum()
	}
}

// Mean returns the average duration.
func (h histogram) Mean() string { return delay(h.sum / max(h.Total, 1)) }

// Buckets returns the bars from the shortest to the longest duration that has occurred.
func (h histogram) Buckets() (buckets []bucket) {
	bounds, left := groupinfo.TimeBounds(), h.Total
	for i, n := range h.counts {
		if left == 0 || n == 0 && buckets == nil {
			continue
		}
		label := "longer"
		if i < len(bounds) {
			label = "up to " + formatBound(time.Duration(bounds[i])*time.Microsecond)
		}
		buckets, left = append(buckets, bucket{label, n}), left-n
	}
	return buckets
}

func formatBound(d time.Duration) string {
	if d >= time.Second && d < time.Minute {
		return decimal(d.Seconds()) + " s"
	}
	return strings.TrimSuffix(display.Span(d), " 0 min")
}
