package fanout

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// SumMetrics adds up the metrics of the nodes that have answered. It reuses their metrics for the result.
func SumMetrics(answers []Answer[*pb.ShowMetricsResponse]) *pb.SumMetricsResponse {
	sum, series := &pb.SumMetricsResponse{Failures: ListFailures(answers)}, map[seriesKey]*pb.Metric{}
	for _, a := range answers {
		if a.Err != nil {
			continue
		}
		sum.Nodes = append(sum.Nodes, a.Node)
		for _, m := range a.Value.GetMetrics() {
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
