package readiness

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestWhetherWaitingCanHelp(t *testing.T) {
	const safe, passing, lasting = "safe", "passing", "lasting"
	change := func(size int, edit func(last *pb.Member)) *pb.ShowClusterResponse {
		view := healthy(size, 10)
		edit(view.GetMembers()[size-1])
		return view
	}
	oneDown := change(3, func(m *pb.Member) { m.Running = false })
	strict := &pb.Autonomy{Obstacles: []string{"allow_publish_during_netsplit = off"}}
	problem := []string{"a problem"}
	for name, tc := range map[string]struct {
		restart Restart
		view    *pb.ShowClusterResponse
		want    string
	}{
		"healthy":                    {Restart{}, healthy(3, 10), safe},
		"a member is down":           {Restart{}, oneDown, passing},
		"only member":                {Restart{}, healthy(1, 10), lasting},
		"searching":                  {Restart{}, change(1, func(m *pb.Member) { m.NotReadyReasons = []*pb.NotReadyReason{{Code: Seeking}} }), passing},
		"removed":                    {Restart{Standing: Removed, Lasting: problem}, healthy(1, 10), safe},
		"strict partner":             {Restart{}, change(2, func(m *pb.Member) { m.Autonomy = strict }), lasting},
		"strict partner, with spool": {Restart{}, change(2, func(m *pb.Member) { m.Autonomy, m.SpooledBytes = strict, 9 }), passing},
		"wrong file":                 {Restart{Lasting: problem}, healthy(3, 10), lasting},
		"wrong file, member down":    {Restart{Lasting: problem}, oneDown, passing},
		"failed connection":          {Restart{Passing: problem}, healthy(3, 10), passing},
		"names deleted":              {Restart{Standing: Dismantled, Passing: problem}, oneDown, lasting},
	} {
		synctest.Test(t, func(t *testing.T) {
			fetch := func(context.Context) (*pb.ShowClusterResponse, error) { return tc.view, nil }
			began := time.Now()
			resp, err := tc.restart.CheckSafeToStop(t.Context(), fetch, &pb.CheckSafeToStopRequest{MaxWait: durationpb.New(time.Minute)})
			if err != nil || resp.GetSafeToStop() != (tc.want == safe) || resp.GetLasting() != (tc.want == lasting) {
				t.Errorf("%s: got %v and %v, want %s", name, resp, err, tc.want)
			}
			if waited := time.Since(began); tc.restart.Standing != InService && waited > catchUpTime {
				t.Errorf("%s: the check waited for %v", name, waited)
			}
		})
	}
}
