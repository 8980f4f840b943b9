package console

import (
	"context"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/doctor"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// silentPartner is a pair in which n1 holds the jobs of n2.
type silentPartner struct{ *api }

func (silentPartner) ShowCluster(context.Context, *pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
	held := &pb.Wait{Kind: "takeover", Node: "n1", AwaitedNode: "n2", Count: 40, IsProblem: true}
	return &pb.ShowClusterResponse{Node: "n1", Members: []*pb.Member{
		{Node: "n1", Running: true, Cordoned: true, Queued: new(int64(2)), CopyHolder: "n2", CopyState: pb.CopyState_COPY_STATE_HOLDER_DOWN, Waits: []*pb.Wait{held}},
		{Node: "n2", CopyHolder: "n1", CopyState: pb.CopyState_COPY_STATE_CURRENT},
	}}, nil
}

func TestOverviewCountsHeldWorkAndOffersWhatTheRoleAllows(t *testing.T) {
	c := newConsole(silentPartner{&api{id: "c1"}}, keyRing(), 1)
	for key, isAdmin := range map[string]bool{"boss": true, "guest": false} {
		_, page := enter(t, c, key).page("")
		expectOnPage(t, page, "n2 is down, and 40 jobs wait for it.", "Waiting</span> <b>42</b> <small>40 jobs held", "1 node missing", "current, with held work")
		for _, offer := range []string{"nodes/release", "Uncordon the node"} {
			if strings.Contains(page, offer) != isAdmin {
				t.Errorf("%s should be offered %q: %v", key, offer, isAdmin)
			}
		}
		if strings.Contains(page, "Critical: The cluster has no quorum") {
			t.Error("a consequence has a card of its own")
		}
	}
}

func TestEqualProblemsOfTwoNodesAreOneCard(t *testing.T) {
	losses, events := []*pb.Step{remedy.ShowLosses.With()}, []*pb.Step{remedy.ShowEvents.With()}
	cards := listCards([]doctor.Problem{{Steps: losses}, {Steps: events}, {Steps: losses}, {}, {}})
	if len(cards) != 4 || len(cards[0].Similar) != 1 {
		t.Errorf("got %+v", cards)
	}
}
