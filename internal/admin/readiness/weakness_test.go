package readiness

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

func TestLagPreventsOnlyAStopThatNeedsTheVote(t *testing.T) {
	for name, tc := range map[string]struct {
		size, lagging    int
		lag              time.Duration
		isWarned, isSafe bool
	}{
		"short":              {3, 1, maxLag, false, true},
		"long":               {3, 1, time.Minute, true, false},
		"of the node itself": {3, 0, time.Minute, true, true},
		"of one in five":     {5, 1, time.Minute, true, true},
		"of a non-voter":     {6, 5, time.Minute, false, true},
	} {
		view := healthy(tc.size, 10)
		view.Members[tc.lagging].LagTime = durationpb.New(tc.lag)
		warnings, problem := ListWarnings(view), new(stopCheck).findProblems(view)
		if (warnings != nil) != tc.isWarned || (problem == "") != tc.isSafe {
			t.Errorf("%s: the warnings are %q, and the problem is %q", name, warnings, problem)
		}
	}
}

func TestFourVotersAreARiskOnlyWithAWitness(t *testing.T) {
	view := healthy(4, 10)
	if found := FindWeaknesses(view); len(found) != 1 || found[0].Weight != Remark {
		t.Errorf("four data nodes: %v", found)
	}
	view.Members[2].Witness, view.Members[3].Witness = true, true
	view.Members[2].Running = false
	if found := FindWeaknesses(view); len(found) != 1 || found[0].Weight != Risk || !strings.HasSuffix(remedy.FormatCommand(found[0].Step), "node=c") {
		t.Errorf("two witnesses, of which c is down: %v", found)
	}
}

func TestWaitExcusesADeadWitnessOnlyIfTheDataNodesWereCounted(t *testing.T) {
	view := healthy(3, 10)
	view.Members[2].Witness, view.Members[2].Running = true, false
	fetch := func(context.Context) (*pb.ShowClusterResponse, error) { return view, nil }
	for members, want := range []bool{false, false, true, false} {
		if resp, err := WaitForCluster(t.Context(), fetch, &pb.WaitForClusterRequest{Members: uint32(members)}); err != nil || resp.GetHealthy() != want {
			t.Errorf("%d members: %v, %v", members, resp, err)
		}
	}
}

// In a busy cluster, only a second state can show that a node keeps up.
func TestSafeToStopLooksTwiceAtASlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var applied uint64
		resp, err := CheckSafeToStop(t.Context(), func(context.Context) (*pb.ShowClusterResponse, error) {
			time.Sleep(2 * catchUpTime)
			applied += 100
			view := healthy(3, applied)
			view.Members[2].Applied = new(applied - 10)
			return view, nil
		}, &pb.CheckSafeToStopRequest{})
		if !resp.GetSafeToStop() {
			t.Error(resp, err)
		}
	})
}
