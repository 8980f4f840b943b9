package observecmd

import (
	"errors"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func TestSumNamesTheMissingNode(t *testing.T) {
	f, out, _ := clitest.Factory(t, &clitest.API{
		SumMetricsFunc: func(*pb.SumMetricsRequest) (*pb.SumMetricsResponse, error) {
			metrics := []*pb.Metric{
				{Type: pb.MetricType_METRIC_TYPE_COUNTER, Name: "in", Value: 3, Labels: []*pb.Label{{Name: "v", Value: "4"}}},
				{Type: pb.MetricType_METRIC_TYPE_COUNTER, Name: "in", Value: 5, Labels: []*pb.Label{{Name: "v", Value: "5"}}},
				{Type: pb.MetricType_METRIC_TYPE_COUNTER, Name: "other", Value: 1},
				{Type: pb.MetricType_METRIC_TYPE_HISTOGRAM, Name: "wait", Histogram: &pb.Histogram{
					Buckets: []*pb.Bucket{{Bound: new(int64(0)), Count: 1}, {Count: 2}}, Sum: 30, Count: 2,
				}},
			}
			part := &pb.ShowMetricsResponse{Metrics: metrics}
			return fanout.SumMetrics([]fanout.Answer[*pb.ShowMetricsResponse]{
				{Node: "a", Value: part}, {Node: "b", Value: part}, {Node: "c", Err: errors.New("down")},
			}), nil
		},
	})
	err := clitest.Execute(t, newMetricsShow(f), "--sum", "--aggregate=false", "in", "wait")
	const want = `counter.in{v="4"} = 6
counter.in{v="5"} = 10
histogram.wait_bucket_0 = 2
histogram.wait_bucket_infinity = 4
histogram.wait_sum = 60
histogram.wait_count = 4
`
	if out.String() != want {
		t.Errorf("got:\n%s", out)
	}
	if command.ExitCode(err) != command.ExitPartial || err.Error() != "the result is incomplete, because of errors on c (down)" {
		t.Error(err)
	}
}
