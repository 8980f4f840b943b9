package metricscmd

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// showSum prints the sum, and then returns an error if a node is missing from it.
func showSum(ctx context.Context, f *command.Factory, o showOptions, selection *pb.ShowMetricsRequest) error {
	req := &pb.SumMetricsRequest{Labels: selection.GetLabels(), Aggregate: selection.GetAggregate()}
	sum, err := command.Ask(ctx, f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.SumMetrics, req)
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
