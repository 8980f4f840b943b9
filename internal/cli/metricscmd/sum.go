package metricscmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// clusterSum is the sum of the metrics of all nodes that answered.
type clusterSum struct {
	metrics        []*pb.Metric
	nodes, missing []string
	failures       []string // a missing node with its error
}

// fetchSum asks all nodes at the same time, so that their values belong together. It fails only if no node answers.
func fetchSum(ctx context.Context, f *command.Factory, req *pb.ShowMetricsRequest) (*clusterSum, error) {
	names, err := f.Members(ctx)
	if err != nil {
		return nil, err
	}
	responses, errs := make([]*pb.ShowMetricsResponse, len(names)), make([]error, len(names))
	var calls sync.WaitGroup
	for i, name := range names {
		calls.Go(func() {
			ctx := command.Unrecorded(client.OnNode(ctx, name))
			responses[i], errs[i] = command.Ask(ctx, f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.ShowMetrics, req)
		})
	}
	calls.Wait()

	s := &clusterSum{nodes: []string{}, missing: []string{}}
	series := map[string]*pb.Metric{}
	for i, name := range names {
		if errs[i] != nil {
			s.missing = append(s.missing, name)
			s.failures = append(s.failures, fmt.Sprintf("%s (%s)", name, command.Explain(ctx, errs[i], f.Name, "").Message))
			continue
		}
		s.nodes = append(s.nodes, name)
		for _, m := range responses[i].GetMetrics() {
			key := m.GetName() + labelText(m.GetLabels())
			if total, ok := series[key]; ok {
				addMetric(total, m)
				continue
			}
			series[key], s.metrics = m, append(s.metrics, m)
		}
	}
	if len(s.nodes) == 0 && len(errs) > 0 {
		return nil, errs[0]
	}
	slices.SortFunc(s.metrics, func(a, b *pb.Metric) int {
		return cmp.Or(cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(labelText(a.GetLabels()), labelText(b.GetLabels())))
	})
	return s, nil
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

// showSum prints the sum, and then returns an error if a node is missing from it.
func showSum(ctx context.Context, f *command.Factory, o showOptions, req *pb.ShowMetricsRequest) error {
	s, err := fetchSum(ctx, f, req)
	if err != nil {
		return err
	}
	chosen, err := choose(s.metrics, o.names, len(req.GetLabels()) > 0)
	if err != nil {
		return err
	}
	messages := make([]command.Message, len(chosen))
	for i, m := range chosen {
		messages[i] = command.Message{Message: m}
	}
	f.SetField("metrics", messages)
	f.SetField("nodes", s.nodes)
	f.SetField("missing_nodes", s.missing)
	if err := printMetrics(f, o, &pb.ShowMetricsResponse{Metrics: chosen}); err != nil || len(s.missing) == 0 {
		return err
	}
	return command.Partial("the sum covers only %d of %d nodes; missing: %s", len(s.nodes), len(s.nodes)+len(s.missing), strings.Join(s.failures, ", "))
}
