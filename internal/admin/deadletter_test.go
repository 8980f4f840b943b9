package admin

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// mixedCluster has a node of an older version. Its other methods must not be called.
type mixedCluster struct{ Declarations }

func (mixedCluster) Require(f feature.Feature) error { return state.New(nil).Require(f) }

func TestAnOlderNodeRulesOutSelectorsAndMoves(t *testing.T) {
	v, ctx := groupService{s: &Server{cfg: Config{Declarations: mixedCluster{}}}}, t.Context()
	_, deleteErr := v.DeleteDeadLetters(ctx, &pb.DeleteDeadLettersRequest{Name: "g", Reason: new("rejected")})
	_, replayErr := v.ReplayDeadLetters(ctx, &pb.ReplayDeadLettersRequest{Name: "g", MessageTopic: new("jobs/a")})
	_, showErr := v.ShowDeadLetters(ctx, &pb.ShowDeadLettersRequest{Name: "g", Since: timestamppb.Now()})
	_, searchErr := v.SearchDeadLetters(ctx, &pb.SearchDeadLettersRequest{Until: timestamppb.Now()})
	_, moveErr := v.MoveJobs(ctx, &pb.MoveJobsRequest{Name: "g", To: "h"})
	for i, err := range []error{deleteErr, replayErr, showErr, searchErr, moveErr} {
		if reasonOf(toStatus(err)) != "VERSION_MISMATCH" {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
