package observecmd

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func TestLossesOutput(t *testing.T) {
	at := timestamppb.New(time.Unix(1_800_000_000, 0))
	reasons := []*pb.LossReason{{Reason: "queue_full", Messages: 12}, {Reason: "expired", Messages: 3}}
	for by, losses := range map[string][]*pb.Loss{
		"reason": {{Reason: "queue_full", Messages: 12, Last: at}, {Reason: "expired", Messages: 3, Last: at}},
		"client": {{ClientId: "a\x1b[2J", Mountpoint: "m", Messages: 15, Reasons: reasons, Partial: true, Last: at}},
		"topic":  {{Topic: "plant/7/#", Messages: 15, Reasons: reasons, Last: at}},
		"node":   {{Node: "a@h", Messages: 15, Reasons: reasons, Last: at}},
	} {
		var req *pb.ShowLossesRequest
		api := &clitest.API{WatchingAPI: clitest.WatchingAPI{ShowLossesFunc: func(r *pb.ShowLossesRequest) (*pb.ShowLossesResponse, error) {
			req = r
			resp := &pb.ShowLossesResponse{Losses: losses, MissingNodes: []string{"c@h"}}
			if by == "client" || by == "topic" {
				resp.Others = &pb.Loss{Messages: 7, Reasons: []*pb.LossReason{{Reason: "offline", Messages: 7}}, Last: at}
			}
			return resp, nil
		}}}
		for _, format := range output.Formats() {
			f, stdout, _ := clitest.Factory(t, api)
			f.Format, f.Wide = format, true
			err := clitest.Execute(t, newLossesShow(f), "by="+by, "--since", "10m", "--limit=7")
			e := command.Explain(t.Context(), err, "mqadmin", "")
			if e.Code != command.ExitPartial || e.Message != "the result is incomplete, because of errors on c@h (no answer)" {
				t.Errorf("%v", err)
			}
			clitest.Golden(t, "losses-"+by+"."+format, stdout.String())
		}
		if req.GetBy() != lossKeys[by] || req.GetSince().AsDuration() != 10*time.Minute || req.GetLimit() != 7 || req.GetLocalOnly() {
			t.Errorf("%v", req)
		}
	}
}

func TestLostDiskAndOutdatedMember(t *testing.T) {
	f, stdout, stderr := clitest.Factory(t, &clitest.API{WatchingAPI: clitest.WatchingAPI{
		ShowLossesFunc: func(*pb.ShowLossesRequest) (*pb.ShowLossesResponse, error) {
			return &pb.ShowLossesResponse{
				LostDisks:    []*pb.LostDisk{{Node: "dead@h", Sessions: 1500, Time: timestamppb.Now()}},
				MissingNodes: []string{"down@h", "old@h"}, OutdatedNodes: []string{"old@h"},
			}, nil
		},
	}})
	e := command.Explain(t.Context(), clitest.Execute(t, newLossesShow(f)), "mqadmin", "")
	if e.Code != command.ExitPartial ||
		e.Message != "the result is incomplete, because of errors on down@h (no answer), old@h (its version is too old for this command)" {
		t.Errorf("%+v", e)
	}
	if !strings.Contains(stdout.String(), "| disk_lost | unknown number, 1500 sessions |") || !strings.Contains(stderr.String(), "dead@h") {
		t.Errorf("stdout %q, stderr %q", stdout, stderr)
	}
}
