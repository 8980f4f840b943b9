package doctor

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

func TestEqualProblemsOfGroupsAreSummedUp(t *testing.T) {
	for count, last := range map[int]string{
		namedGroups + 1: "Group $share/g21/#: No member is connected",
		10_000:          "9,980 more groups are in a similar state. One of them is $share/g21/#: No member is connected",
	} {
		var problems []Problem
		for i := count; i > 0; i-- {
			g := &pb.Group{Name: fmt.Sprint("g", i), Topic: "#", Waiting: int64(count - i)}
			problems = append(problems, describeGroupFinding(g, &pb.GroupFinding{Kind: "no_members", IsProblem: true, Text: "No member is connected."}))
		}
		problems = append(problems, // the others must not hide these, although their groups have no backlog
			describeGroupFinding(&pb.Group{Name: "stuck", Topic: "#"}, &pb.GroupFinding{Kind: groupstats.KindStalled, IsProblem: true, Text: "Stalled."}),
			describeGroupFinding(&pb.Group{Name: "full", Topic: "#"}, &pb.GroupFinding{Kind: groupstats.KindFull, IsProblem: true, Text: "Full."}))
		want := []string{"Group $share/full/#: Full"}
		for i := 1; i <= namedGroups; i++ {
			want = append(want, fmt.Sprintf("Group $share/g%d/#: No member is connected", i))
		}
		var got []string
		for _, p := range problemsOf(&pb.ShowClusterResponse{HasQuorum: true}, nil, nil, problems...) {
			got = append(got, p.toProto().GetText())
		}
		if diff := cmp.Diff(append(want, last, "Group $share/stuck/#: Stalled"), got); diff != "" {
			t.Errorf("%d groups (-want +got):\n%s", count, diff)
		}
	}
}

func TestFailedPruningOfASinkIsAProblem(t *testing.T) {
	const cause = "the table mqadmin_sink_ids grows, because the deletion of old records has failed: timeout"
	for upkeepError, want := range map[string][]string{"": nil, cause: {"group.sink_slow: Group $share/orders/#: On b, " + cause}} {
		describe := func(node, upkeepError string) *pb.Group {
			return &pb.Group{
				Name: "orders", Topic: "#", SinkType: "postgres", Members: 1, OnlineMembers: 1,
				SinkRunners: []*pb.SinkRunner{{Node: node, State: "running", UpkeepError: upkeepError}},
			}
		}
		g := groupstats.Sum([]*pb.Group{describe("a", ""), describe("b", upkeepError)}, false)[0]
		var got []string
		for _, f := range g.GetVerdict() {
			if p := describeGroupFinding(g, f); p.severity != noted {
				got = append(got, fmt.Sprint(p.kind, ": ", p.Text))
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
	}
}
