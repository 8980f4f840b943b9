package readiness

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// TestWaitForCluster uses a cluster whose third node joins after ten seconds.
func TestWaitForCluster(t *testing.T) {
	const tooSmall = "the cluster has only 2 of 3 nodes"
	for name, tc := range map[string]struct {
		maxWait, deadline, took time.Duration
		problem                 string
	}{
		"no wait":        {0, time.Minute, 0, tooSmall},
		"too short":      {5 * time.Second, time.Minute, 5 * time.Second, tooSmall},
		"long enough":    {time.Minute, time.Minute, 10 * time.Second, ""},
		"early deadline": {time.Minute, 14 * time.Second, 8 * time.Second, tooSmall},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tc.deadline)
			defer cancel()
			begin := time.Now()
			resp, err := WaitForCluster(ctx, func(context.Context) (*pb.ShowClusterResponse, error) {
				return healthy(2+int(time.Since(begin)/(10*time.Second)), 1), nil
			}, &pb.WaitForClusterRequest{Members: 3, MaxWait: durationpb.New(tc.maxWait)})
			if took := time.Since(begin); err != nil || took != tc.took || resp.GetProblem() != tc.problem || resp.GetHealthy() != (tc.problem == "") {
				t.Errorf("%s: after %v: %v, %v", name, took, resp, err)
			}
		})
	}
}
