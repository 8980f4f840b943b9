package console

import (
	"context"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// copyingAPI is a cluster in which n2 is down, and n1 has just lost its holder.
type copyingAPI struct {
	*api
	withoutCopy string
}

func (copyingAPI) ShowCluster(context.Context, *pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
	return &pb.ShowClusterResponse{Node: "n1", HasQuorum: true, Members: []*pb.Member{
		{Node: "n1", Running: true, CopyHolder: "n2", CopyState: pb.CopyState_COPY_STATE_HOLDER_DOWN},
		{Node: "n2", CopyHolder: "n1", CopyState: pb.CopyState_COPY_STATE_CURRENT},
	}}, nil
}

func (copyingAPI) ShowMetrics(context.Context, *pb.ShowMetricsRequest) (*pb.ShowMetricsResponse, error) {
	return &pb.ShowMetricsResponse{Metrics: []*pb.Metric{{Name: "message_store_copy_missing", Value: 1}}}, nil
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
