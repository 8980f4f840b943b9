package metricscmd

import (
	"context"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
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
	if err := printMetrics(f, o, &pb.ShowMetricsResponse{Metrics: sum.GetMetrics()}); err != nil {
		return err
	}
	return command.PartialFailures(sum.GetFailures())
}

// emulateSum asks all nodes at the same time, so that their values belong together. It fails only if no node answers.
func emulateSum(ctx context.Context, f *command.Factory, req *pb.ShowMetricsRequest) (*pb.SumMetricsResponse, error) {
	names, err := f.Members(ctx)
	if err != nil {
		return nil, err
	}
	answers := fanout.Ask(names, func(name string) (*pb.ShowMetricsResponse, error) {
		return command.Ask(client.OnNode(ctx, name), f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.ShowMetrics, req)
	})
	parts := make([]metricsum.Part, len(names))
	for i, a := range answers {
		parts[i] = metricsum.Part{Node: a.Node, Metrics: a.Value.GetMetrics()}
		if a.Err != nil {
			parts[i].Failure = &pb.NodeFailure{Node: a.Node, Message: command.Explain(ctx, a.Err, f.Name, "").Message}
		}
	}
	sum := metricsum.Add(parts)
	if len(sum.GetNodes()) == 0 && len(answers) > 0 {
		return nil, answers[0].Err
	}
	return sum, nil
}
