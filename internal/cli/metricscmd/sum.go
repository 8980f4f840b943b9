package metricscmd

import (
	"context"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/metricsum"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// showSum prints the sum, and then returns an error if a node is missing from it.
func showSum(ctx context.Context, f *command.Factory, o showOptions, selection *pb.ShowMetricsRequest) error {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	req := &pb.SumMetricsRequest{Labels: selection.GetLabels(), Aggregate: selection.GetAggregate()}
	sum, err := command.CallOrEmulate(ctx, f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.SumMetrics, req,
		func(ctx context.Context) (*pb.SumMetricsResponse, error) { return emulateSum(ctx, f, selection) })
	if err != nil {
		return err
	}
	if sum.Metrics, err = choose(sum.GetMetrics(), o.names, len(req.GetLabels()) > 0); err != nil {
		return err
	}
	if err := printMetrics(f, o, &pb.ShowMetricsResponse{Metrics: sum.GetMetrics()}); err != nil || len(sum.GetFailures()) == 0 {
		return err
	}
	var missing []string
	for _, n := range sum.GetFailures() {
		missing = append(missing, n.GetNode()+" ("+n.GetMessage()+")")
	}
	covered := len(sum.GetNodes())
	return command.Partial("the sum covers only %d of %d nodes; missing: %s", covered, covered+len(missing), strings.Join(missing, ", "))
}

// emulateSum asks all nodes at the same time, so that their values belong together. It fails only if no node answers.
func emulateSum(ctx context.Context, f *command.Factory, req *pb.ShowMetricsRequest) (*pb.SumMetricsResponse, error) {
	names, err := f.Members(ctx)
	if err != nil {
		return nil, err
	}
	parts, errs := make([]metricsum.Part, len(names)), make([]error, len(names))
	var calls sync.WaitGroup
	for i, name := range names {
		calls.Go(func() {
			resp, err := command.Ask(client.OnNode(ctx, name), f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.ShowMetrics, req)
			if parts[i], errs[i] = (metricsum.Part{Node: name, Metrics: resp.GetMetrics()}), err; err != nil {
				parts[i].Failure = &pb.NodeFailure{Node: name, Message: command.Explain(ctx, err, f.Name, "").Message}
			}
		})
	}
	calls.Wait()
	sum := metricsum.Add(parts)
	if len(sum.GetNodes()) == 0 && len(errs) > 0 {
		return nil, errs[0]
	}
	return sum, nil
}
