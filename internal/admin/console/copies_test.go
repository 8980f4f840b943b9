package console

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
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

// copyingAPI is a cluster in which n2 is down, and n1 has just lost its holder.
type copyingAPI struct {
	*api
	withoutCopy string
}

func (copyingAPI) ShowCluster(context.Context, *pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
	return &pb.ShowClusterResponse{Node: "n1", HasQuorum: true, Members: []*pb.Member{
		{Node: "n1", Running: true, CopyHolder: "n2", CopyState: copyHolderDown},
		{Node: "n2", CopyHolder: "n1", CopyState: copyCurrent},
	}}, nil
}

func (copyingAPI) ShowMetrics(context.Context, *pb.ShowMetricsRequest) (*pb.ShowMetricsResponse, error) {
	return &pb.ShowMetricsResponse{Metrics: []*pb.Metric{{Name: copyMissingMetric, Value: 1}}}, nil
}

func (a copyingAPI) ShowSettings(context.Context, *pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error) {
	settings := []*pb.Setting{{Key: "message_store.without_copy", Value: a.withoutCopy}}
	return &pb.ShowSettingsResponse{Nodes: []*pb.NodeSettings{{Node: "n1", Settings: settings}}}, nil
}

func TestNodeThatRefusesMessagesWithoutACopyIsAProblem(t *testing.T) {
	for setting, want := range map[string]bool{"continue": false, "refuse": true} {
		_, text := enter(t, newConsole(copyingAPI{&api{}, setting}, keyRing(), 1), "boss").page("")
		if got := strings.Contains(text, "n1 refuses messages for durable sessions"); got != want {
			t.Errorf("%s:\n%s", setting, text)
		}
	}
}

func TestNodesPageShowsSecondCopies(t *testing.T) {
	_, text := enter(t, newConsole(copyingAPI{api: &api{}}, keyRing(), 1), "guest").page("nodes")
	for _, want := range []string{`n2</td><td><span class="state warn">holder down<`, `n1</td><td><span class="state ok">serves the queues<`} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing:\n%s", want, text)
		}
	}
	if _, text := enter(t, newConsole(&api{}, keyRing(), 1), "guest").page("nodes"); strings.Contains(text, "Second copies") {
		t.Error("a cluster with one copy has the section")
	}
}
