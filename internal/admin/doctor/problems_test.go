package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

const (
	copyCurrent    = pb.CopyState_COPY_STATE_CURRENT
	copyBehind     = pb.CopyState_COPY_STATE_CATCHING_UP
	copyHolderDown = pb.CopyState_COPY_STATE_HOLDER_DOWN
)

func TestProblemsOfSecondCopies(t *testing.T) {
	old, recent := timestamppb.New(time.Now().Add(-time.Hour)), timestamppb.Now()
	for name, tc := range map[string]struct {
		state              pb.CopyState
		isDown             bool
		since, holderSince *timestamppb.Timestamp
		want               string
	}{
		"one copy":              {pb.CopyState_COPY_STATE_UNSPECIFIED, false, old, old, ""},
		"current":               {copyCurrent, false, old, old, ""},
		"node has just started": {copyBehind, false, recent, old, ""},
		"holder has restarted":  {copyBehind, false, old, recent, ""},
		"catching up":           {copyBehind, false, old, old, "n1 has no current second copy of its messages: the copy on n2 is still catching up"},
		"holder down":           {copyHolderDown, false, recent, recent, "n1 has no current second copy of its messages: n2, which holds the copy, is down"},
		"down, current":         {copyCurrent, true, old, old, "Its clients get their queues from the second copy on n2 when they reconnect."},
		"down, behind":          {copyBehind, true, old, old, "Its queues are unavailable, because their second copy on n2 is behind."},
		"both down":             {copyHolderDown, true, old, old, "Its queues are unavailable, because n2, which holds their second copy, is down too."},
	} {
		list := problemsOf(&pb.ShowClusterResponse{HasQuorum: true, Members: []*pb.Member{
			{Node: "n1", Running: !tc.isDown, Since: tc.since, CopyHolder: "n2", CopyState: tc.state},
			{Node: "n2", Running: true, Since: tc.holderSince},
		}}, nil, nil)
		if tc.want == "" && len(list) == 0 {
			continue
		}
		if tc.want == "" || len(list) != 1 || !strings.Contains(list[0].Text+list[0].Help, tc.want) || list[0].IsCritical() != tc.isDown {
			t.Errorf("%s: %+v", name, list)
		}
	}
}

func TestProblemsAreSortedBySeverityAndAmount(t *testing.T) {
	dropping := func(node string, n uint64) fanout.Answer[state] {
		losses := []*pb.Loss{{ClientId: "c", Messages: n, Reasons: []*pb.LossReason{{Reason: "queue_full", Messages: n}}}}
		return fanout.Answer[state]{Node: node, Value: state{losses: losses}}
	}
	view := &pb.ShowClusterResponse{Members: []*pb.Member{{Node: "cordoned", Running: true, Cordoned: true}, {Node: "down"}, {Node: "few", Running: true}}}
	var got []string
	for _, p := range problemsOf(view, []fanout.Answer[state]{dropping("few", 2), dropping("many", 402)}, nil) {
		got = append(got, strings.Fields(p.Text)[0])
	}
	if want := []string{"The", "down", "many", "few", "cordoned"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBridgeThatForwardsNothingIsAProblem(t *testing.T) {
	for bridgeState, want := range map[string]string{
		"connecting": "The bridge hq on n1 is not connected to hq:1883", "waiting": "The bridge hq on n1 is not connected to hq:1883",
		"stalled": "The bridge hq on n1 cannot exchange messages with hq:1883", "connected": "", "standby": "", "stopped": "",
	} {
		var got string
		for _, p := range (state{bridges: []*pb.Bridge{{Name: "hq", Endpoint: "hq:1883", State: bridgeState}}}).problems("n1") {
			got += p.Text
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", bridgeState, got, want)
		}
	}
}

func TestRecentCountSurvivesARestart(t *testing.T) {
	step := recentPeriod.Milliseconds() / 3
	h := &pb.MetricHistory{Times: []int64{0, step, 2 * step, 3 * step, 4 * step}, Series: []*pb.MetricSeries{{Name: "m", Values: []int64{100, 200, 400, 50, 50}}}}
	if got := countRecent(h, "m"); got != 250 {
		t.Errorf("got %d", got)
	}
}

func TestWaitIsLeftToItsGroupsUnlessItHasOtherMessages(t *testing.T) {
	for messages, want := range []int{0, 1} {
		w := &pb.Wait{Kind: "doubtful_jobs", IsProblem: true, Count: 15, Groups: 1, Messages: int64(messages)}
		if got := waitProblems("n1", []*pb.Wait{w}); len(got) != want {
			t.Errorf("with %d messages for subscribers, the node has the problems %v", messages, got)
		}
	}
}
