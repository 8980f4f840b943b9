package doctor

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

func TestIncidentHasOnlyTheConsequencesOfItsNodes(t *testing.T) {
	view := &pb.ShowClusterResponse{Node: "n1", Members: []*pb.Member{
		{Node: "n1", Running: true, CopyHolder: "n2", CopyState: pb.CopyState_COPY_STATE_HOLDER_DOWN}, {Node: "n2"},
	}}
	others := waitProblems("n1", []*pb.Wait{{Kind: "takeover", AwaitedNode: "n2", IsProblem: true}, {Kind: "held_work", AwaitedNode: "n3", IsProblem: true}})
	in, unrelated := SplitIncident(problemsOf(view, nil, nil, append(others, Problem{kind: finding.DiskNearlyFull})...))
	var got [3][]finding.Kind
	for i, problems := range [][]Problem{in.Causes, in.Consequences, unrelated} {
		for _, p := range problems {
			got[i] = append(got[i], p.Kind())
		}
	}
	want := [3][]finding.Kind{{finding.NodeDown}, {finding.NoQuorum, finding.CopyHolderDown, finding.WorkWaiting}, {finding.WorkHeld, finding.DiskNearlyFull}}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	if in, unrelated := SplitIncident([]Problem{{kind: finding.NoQuorum}}); in.Consequences != nil || len(unrelated) != 1 {
		t.Errorf("an election among running nodes is the incident %v", in)
	}
}
