package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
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

type activityService struct {
	pb.UnsafeActivityServiceServer // a new method must not compile until written
	s                              *Server
}

// Defaults and bounds of ShowActivity.
const (
	defaultActivityPeriod = time.Second
	maxActivityPeriod     = 10 * time.Second
	defaultActivityRows   = 10
	maxActivityRows       = 100
)

func (as activityService) ShowActivity(ctx context.Context, req *pb.ShowActivityRequest) (*pb.ShowActivityResponse, error) {
	period := defaultActivityPeriod
	if req.GetPeriod() != nil {
		period = req.GetPeriod().AsDuration()
	}
	if period <= 0 || period > maxActivityPeriod {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the measuring period must be greater than 0 and at most 10s", "argument", "period")
	}
	limit := int(min(cmp.Or(req.GetLimit(), defaultActivityRows), maxActivityRows))
	if req.GetLocalOnly() {
		return as.s.cfg.MeasureActivity(ctx, period, limit), nil
	}
	var groups *pb.ShowGroupsResponse
	var groupsErr error
	var wg sync.WaitGroup
	wg.Go(func() { // at the same time, so that a silent member delays the answer only once
		groups, groupsErr = groupService{s: as.s}.ShowGroups(ctx, &pb.ShowGroupsRequest{Ranked: true, Limit: uint32(limit)})
	})
	allRows := &pb.ShowActivityRequest{Period: durationpb.New(period), Limit: maxActivityRows, LocalOnly: true} // a topic may be busy on all nodes
	answers, err := askNodes(ctx, as.s, target{all: true}, allRows, func(ctx context.Context, _ *pb.ShowActivityRequest) (*pb.ShowActivityResponse, error) {
		return as.s.cfg.MeasureActivity(ctx, period, limit), nil
	})
	answers = omitFailedWitnesses(as.s, answers)
	wg.Wait()
	if err := cmp.Or(err, groupsErr); err != nil {
		return nil, err
	}
	sum := addActivity(answers, limit)
	sum.Groups = groups.GetGroups()
	return sum, nil
}

// addActivity makes the answers of all members one. Only topics can be in several.
func addActivity(answers []fanout.Answer[*pb.ShowActivityResponse], limit int) *pb.ShowActivityResponse {
	nodes, failures := fanout.Split(answers)
	sum := &pb.ShowActivityResponse{Failures: failures}
	topics := map[[2]string]*pb.TopicActivity{}
	for _, node := range nodes {
		sum.Nodes = append(sum.Nodes, node.GetNodes()...)
		sum.Clients = append(sum.Clients, node.GetClients()...)
		sum.Queues = append(sum.Queues, node.GetQueues()...)
		for _, t := range node.GetTopics() {
			key := [2]string{t.GetMountpoint(), t.GetTopic()}
			if known := topics[key]; known != nil {
				known.Received += t.GetReceived()
				continue
			}
			topics[key] = t
			sum.Topics = append(sum.Topics, t)
		}
	}
	slices.SortFunc(sum.Clients, func(a, b *pb.ClientActivity) int {
		return cmp.Or(cmp.Compare(b.GetReceived()+b.GetSent(), a.GetReceived()+a.GetSent()), strings.Compare(a.GetClientId(), b.GetClientId()))
	})
	slices.SortFunc(sum.Topics, func(a, b *pb.TopicActivity) int {
		return cmp.Or(cmp.Compare(b.GetReceived(), a.GetReceived()), strings.Compare(a.GetTopic(), b.GetTopic()))
	})
	slices.SortFunc(sum.Queues, func(a, b *pb.QueueLength) int {
		return cmp.Or(cmp.Compare(b.GetWaiting(), a.GetWaiting()), strings.Compare(a.GetClientId(), b.GetClientId()))
	})
	sum.Clients = sum.Clients[:min(limit, len(sum.Clients))]
	sum.Topics = sum.Topics[:min(limit, len(sum.Topics))]
	sum.Queues = sum.Queues[:min(limit, len(sum.Queues))]
	return sum
}
