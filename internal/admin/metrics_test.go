package admin

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// A question for some metrics and the last hour gets these and no more.
func TestNamedMetricsAndTheirHistory(t *testing.T) {
	r := metrics.New()
	r.Counter("in", "Messages.").Add(5)
	r.Gauge("queued", "Messages.", func() int64 { return 7 })
	h := metrics.NewHistory(r, 10, metrics.Figure{Name: "queued"}, metrics.Figure{Name: "in"})
	h.Take(time.Now().Add(-time.Minute))
	conn := start(t, threeSessions(), func(c *Config) { c.Metrics, c.History = r, h }, as(adminID))
	resp, err := pb.NewMetricsServiceClient(conn).ShowMetrics(t.Context(), &pb.ShowMetricsRequest{Names: []string{"in"}, History: true})
	if err != nil {
		t.Fatal(err)
	}
	if len(resp.GetMetrics()) != 1 || resp.GetMetrics()[0].GetValue() != 5 {
		t.Errorf("%v", resp.GetMetrics())
	}
	want := []*pb.MetricSeries{
		{Name: "queued", Type: pb.MetricType_METRIC_TYPE_GAUGE, Values: []int64{7, 7}},
		{Name: "in", Type: pb.MetricType_METRIC_TYPE_COUNTER, Values: []int64{5, 5}},
	}
	if d := cmp.Diff(want, resp.GetHistory().GetSeries(), protocmp.Transform()); d != "" || len(resp.GetHistory().GetTimes()) != 2 {
		t.Errorf("%v %s", resp.GetHistory().GetTimes(), d)
	}
	resp, err = pb.NewMetricsServiceClient(conn).ShowMetrics(t.Context(), &pb.ShowMetricsRequest{})
	if err != nil || len(resp.GetMetrics()) < 2 || resp.History != nil {
		t.Errorf("%v, %v", resp, err)
	}
}
