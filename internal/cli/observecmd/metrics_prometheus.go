package observecmd

import (
	"io"

	dto "github.com/prometheus/client_model/go"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/observe/promtext"
)

// prometheusText writes the metrics as the node's page /metrics has them: with the namespace in the
// names, and the node as the first label.
func prometheusText(out io.Writer, resp *pb.ShowMetricsResponse) error {
	var families []*dto.MetricFamily
	for _, m := range resp.GetMetrics() {
		sample, kind := toPrometheus(m, resp.GetNode())
		if name := resp.GetNamespace() + m.GetName(); len(families) == 0 || families[len(families)-1].GetName() != name {
			families = append(families, &dto.MetricFamily{Name: &name, Help: new(m.GetDescription()), Type: &kind})
		}
		family := families[len(families)-1]
		family.Metric = append(family.Metric, sample)
	}
	return promtext.Write(out, families)
}

func toPrometheus(m *pb.Metric, node string) (*dto.Metric, dto.MetricType) {
	out := &dto.Metric{Label: []*dto.LabelPair{{Name: new("node"), Value: &node}}}
	for _, l := range m.GetLabels() {
		out.Label = append(out.Label, &dto.LabelPair{Name: new(l.GetName()), Value: new(l.GetValue())})
	}
	switch value := float64(m.GetValue()); m.GetType() {
	case pb.MetricType_METRIC_TYPE_COUNTER:
		out.Counter = &dto.Counter{Value: &value}
		return out, dto.MetricType_COUNTER
	case pb.MetricType_METRIC_TYPE_HISTOGRAM:
		h := m.GetHistogram()
		out.Histogram = &dto.Histogram{SampleCount: new(h.GetCount()), SampleSum: new(float64(h.GetSum()))}
		for _, b := range h.GetBuckets() {
			if b.Bound != nil { // the library adds the bucket +Inf
				out.Histogram.Bucket = append(out.Histogram.Bucket, &dto.Bucket{UpperBound: new(float64(b.GetBound())), CumulativeCount: new(b.GetCount())})
			}
		}
		return out, dto.MetricType_HISTOGRAM
	default:
		out.Gauge = &dto.Gauge{Value: &value}
		return out, dto.MetricType_GAUGE
	}
}
