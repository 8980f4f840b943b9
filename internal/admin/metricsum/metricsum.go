// Package metricsum adds up the metrics of several nodes.
package metricsum

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Part is the answer of one node: its metrics, or the reason why it has sent none.
type Part struct {
	Node    string
	Metrics []*pb.Metric
	Failure *pb.NodeFailure
}

// Add returns the sum of the parts. It reuses their metrics for the result.
func Add(parts []Part) *pb.SumMetricsResponse {
	sum, series := &pb.SumMetricsResponse{}, map[seriesKey]*pb.Metric{}
	for _, p := range parts {
		if p.Failure != nil {
			sum.Failures = append(sum.Failures, p.Failure)
			continue
		}
		sum.Nodes = append(sum.Nodes, p.Node)
		for _, m := range p.Metrics {
			if key := keyOf(m); series[key] == nil {
				series[key] = m
			} else {
				addMetric(series[key], m)
			}
		}
	}
	byName := func(a, b seriesKey) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.labels, b.labels)) }
	for _, key := range slices.SortedFunc(maps.Keys(series), byName) {
		sum.Metrics = append(sum.Metrics, series[key])
	}
	return sum
}

// seriesKey identifies the same series on different nodes.
type seriesKey struct{ name, labels string }

func keyOf(m *pb.Metric) seriesKey {
	var labels strings.Builder
	for _, l := range m.GetLabels() {
		labels.WriteString(l.GetName() + "=" + strconv.Quote(l.GetValue()))
	}
	return seriesKey{m.GetName(), labels.String()}
}

// addMetric adds m to total. Nodes of different versions may have different buckets; only the common ones can be summed.
func addMetric(total, m *pb.Metric) {
	total.Value += m.GetValue()
	h := total.GetHistogram()
	if h == nil {
		return
	}
	h.Sum, h.Count = h.GetSum()+m.GetHistogram().GetSum(), h.GetCount()+m.GetHistogram().GetCount()
	var common []*pb.Bucket
	for _, b := range h.GetBuckets() {
		for _, other := range m.GetHistogram().GetBuckets() {
			if (b.Bound == nil) == (other.Bound == nil) && b.GetBound() == other.GetBound() {
				common = append(common, &pb.Bucket{Bound: b.Bound, Count: b.GetCount() + other.GetCount()})
			}
		}
	}
	h.Buckets = common
}
