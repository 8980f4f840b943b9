package clustercmd

import (
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

const (
	noCopy         = pb.CopyState_COPY_STATE_UNSPECIFIED
	copyCurrent    = pb.CopyState_COPY_STATE_CURRENT
	copyBehind     = pb.CopyState_COPY_STATE_CATCHING_UP
	copyHolderDown = pb.CopyState_COPY_STATE_HOLDER_DOWN
)

func clusterOf(m *pb.Member) *clitest.API {
	return &clitest.API{ShowClusterFunc: func(*pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
		return &pb.ShowClusterResponse{HasQuorum: true, Members: []*pb.Member{m}}, nil
	}}
}

func TestShowReportsSecondCopies(t *testing.T) {
	for _, tc := range []struct {
		isRunning  bool
		state      pb.CopyState
		cell, note string
	}{
		{true, copyCurrent, "current", ""},
		{true, copyBehind, "behind", "warning: a has no current second copy of its messages, because the copy on b is still catching up"},
		{true, copyHolderDown, "holder down", "warning: a has no current second copy of its messages, because b, which holds the copy, is down"},
		{false, copyCurrent, "current", "the queues of a are available from their second copy on b"},
		{false, copyBehind, "behind", "warning: the queues of a are unavailable until it comes back or is removed, because their second copy on b is behind"},
		{false, copyHolderDown, "holder down", "warning: the queues of a are unavailable, because b, which holds their second copy, is down too"},
	} {
		f, out, stderr := clitest.Factory(t, clusterOf(&pb.Member{Node: "a", Running: tc.isRunning, CopyHolder: "b", CopyState: tc.state}))
		f.Format = string(output.JSON)
		err := clitest.Execute(t, newShow(f))
		if err != nil || strings.TrimSpace(stderr.String()) != tc.note || !strings.Contains(out.String(), `"Holder":"b","Copy":"`+tc.cell+`"`) {
			t.Errorf("%+v: %v\n%s%s", tc, err, out, stderr)
		}
	}
}

func TestRemovalSaysWhatTheSecondCopyRecovers(t *testing.T) {
	const (
		recovered = "the messages that it queued for 2 durable sessions are recovered from their second copy on b, " +
			"except for any that it accepted while it was cut off"
		partly = "the messages that it queued for 2 durable sessions have a second copy on b, but that copy is behind, " +
			"so some or all of them may be lost, and others may arrive twice"
		lost       = "the messages queued on it for 2 durable sessions would be lost"
		lostForced = "the messages that it queued for 2 durable sessions are lost unless you recover its disk"
	)
	for state, want := range map[pb.CopyState]struct{ removal, recovery string }{
		noCopy:         {lost, lostForced},
		copyCurrent:    {recovered, recovered},
		copyBehind:     {partly, partly},
		copyHolderDown: {lost + " unless b, which holds their second copy, comes back", lostForced}, // a recovery removes b too
	} {
		member := &pb.Member{Node: "a", CopyHolder: "b", CopyState: state}
		got := describeRemoval(&pb.RemoveResult{Node: "a", Changed: true, DryRun: true, DurableSessions: 2}, member)
		if got != "Would remove a, which is down: "+want.removal {
			t.Errorf("%s: %s", state, got)
		}
		api := clusterOf(member)
		api.PlanRecoveryFunc = func(*pb.PlanRecoveryRequest) (*pb.PlanRecoveryResponse, error) {
			return &pb.PlanRecoveryResponse{Lost: []*pb.LostMember{{Node: "a", Sessions: 2}}}, nil
		}
		f, _, stderr := clitest.Factory(t, api)
		if _, err := showRecoveryPlan(t.Context(), f, "a"); err != nil || !strings.HasPrefix(stderr.String(), "a has been unreachable; "+want.recovery+"\n") {
			t.Errorf("%s: %v\n%s", state, err, stderr)
		}
	}
}
