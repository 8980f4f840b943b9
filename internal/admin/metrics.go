package admin

import (
	"context"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

type metricsService struct {
	pb.UnsafeMetricsServiceServer // a new method must not compile until written
	s                             *Server
}

func (m metricsService) ShowMetrics(ctx context.Context, req *pb.ShowMetricsRequest) (*pb.ShowMetricsResponse, error) {
	if err := checkLabels(req.GetLabels()); err != nil {
		return nil, err
	}
	var samples []metrics.Sample
	for _, s := range m.s.cfg.Metrics.Samples() {
		if hasLabels(s, req.GetLabels()) && (len(req.GetNames()) == 0 || slices.Contains(req.GetNames(), s.Name)) {
			samples = append(samples, s)
		}
	}
	if req.GetAggregate() {
		samples = metrics.Aggregate(samples)
	}
	resp := &pb.ShowMetricsResponse{Node: m.s.cfg.Name, Namespace: m.s.cfg.MetricsNamespace}
	for _, s := range samples {
		resp.Metrics = append(resp.Metrics, metricToProto(s))
	}
	if req.GetHistory() {
		resp.History = historyToProto(m.s.cfg.History.Read(time.Now()))
	}
	return resp, nil
}

func checkLabels(labels []*pb.Label) error {
	if slices.ContainsFunc(labels, func(l *pb.Label) bool { return l.GetName() == "" }) {
		return missing("label", "a label filter has no name")
	}
	return nil
}

func (m metricsService) SumMetrics(ctx context.Context, req *pb.SumMetricsRequest) (*pb.SumMetricsResponse, error) {
	if err := checkLabels(req.GetLabels()); err != nil {
		return nil, err
	}
	if end, ok := ctx.Deadline(); ok { // a node that hangs must not keep the other nodes' sum from the caller
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	show := &pb.ShowMetricsRequest{Labels: req.GetLabels(), Aggregate: req.GetAggregate(), Names: req.GetNames()}
	answers, err := askNodes(ctx, m.s, target{all: true}, show, m.ShowMetrics)
	if err != nil {
		return nil, err
	}
	for i, a := range answers {
		answers[i].Err = toStatus(a.Err)
	}
	return fanout.SumMetrics(omitFailedWitnesses(m.s, answers)), nil
}

func historyToProto(times []int64, series []metrics.Series) *pb.MetricHistory {
	out := &pb.MetricHistory{Times: times}
	for _, s := range series {
		kind := pb.MetricType_METRIC_TYPE_COUNTER
		if s.Kind == metrics.KindGauge {
			kind = pb.MetricType_METRIC_TYPE_GAUGE
		}
		out.Series = append(out.Series, &pb.MetricSeries{Name: s.Name, Type: kind, Values: s.Values})
	}
	return out
}

// hasLabels reports whether s has every wanted label; one without labels has
// none, as in vmq-admin.
func hasLabels(s metrics.Sample, want []*pb.Label) bool {
	for _, w := range want {
		found := false
		for _, l := range s.Labels {
			found = found || l.Name == w.GetName() && l.Value == w.GetValue()
		}
		if !found {
			return false
		}
	}
	return true
}

func metricToProto(s metrics.Sample) *pb.Metric {
	out := &pb.Metric{Name: s.Name, Description: s.Help, Value: s.Value, Type: pb.MetricType_METRIC_TYPE_COUNTER}
	switch s.Kind {
	case metrics.KindCounter:
	case metrics.KindGauge:
		out.Type = pb.MetricType_METRIC_TYPE_GAUGE
	case metrics.KindHistogram:
		out.Type = pb.MetricType_METRIC_TYPE_HISTOGRAM
		out.Histogram = histogramToProto(s.Distribution)
	}
	for _, l := range s.Labels {
		out.Labels = append(out.Labels, &pb.Label{Name: l.Name, Value: l.Value})
	}
	return out
}

func histogramToProto(d *metrics.Distribution) *pb.Histogram {
	out := &pb.Histogram{Sum: d.Sum, Count: d.Count}
	for _, b := range d.Buckets {
		out.Buckets = append(out.Buckets, &pb.Bucket{Bound: &b.Bound, Count: b.Count})
	}
	out.Buckets = append(out.Buckets, &pb.Bucket{Count: d.Count}) // the one without bound
	return out
}

func (m metricsService) ResetMetrics(_ context.Context, req *pb.ResetMetricsRequest) (*pb.ResetMetricsResponse, error) {
	effect := newEffect(req, counts{"metrics_reset": m.s.cfg.Metrics.CountResettable()})
	if !req.GetDryRun() {
		m.s.cfg.Metrics.Reset()
	}
	return &pb.ResetMetricsResponse{Effect: effect}, nil
}
