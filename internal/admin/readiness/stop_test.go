package readiness

import (
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// healthy returns a cluster of the nodes a, b, c, ... as node a sees it.
func healthy(size int, applied uint64) *pb.ShowClusterResponse {
	resp := &pb.ShowClusterResponse{Node: "a", HasQuorum: true}
	for i := range size {
		m := &pb.Member{Node: string(rune('a' + i)), Running: true, Role: pb.MemberRole_MEMBER_ROLE_VOTER, Applied: new(applied), Ready: new(true)}
		if i >= maxVoters {
			m.Role = pb.MemberRole_MEMBER_ROLE_NON_VOTER
		}
		resp.Members = append(resp.Members, m)
	}
	return resp
}

func TestSafeToStop(t *testing.T) {
	for name, tc := range map[string]struct {
		size   int
		change func(*pb.ShowClusterResponse, *pb.Member) // gets node b
		want   string
	}{
		"one node":            {1, nil, "only 0 of 1 voters would be running, which is not a majority"},
		"two nodes":           {2, nil, "only 1 of 2 voters would be running, which is not a majority"},
		"three nodes":         {3, nil, ""},
		"non-voter by design": {6, nil, ""},
		"one of three is down": {
			3, func(_ *pb.ShowClusterResponse, b *pb.Member) { b.Running = false },
			"only 1 of 3 voters would be running, which is not a majority (unavailable: b)",
		},
		"one of four is down": {
			4, func(_ *pb.ShowClusterResponse, b *pb.Member) { b.Running = false },
			"only 2 of 4 voters would be running, which is not a majority (unavailable: b)",
		},
		"one of five is down": {5, func(_ *pb.ShowClusterResponse, b *pb.Member) { b.Running = false }, ""},
		"no quorum":           {3, func(r *pb.ShowClusterResponse, _ *pb.Member) { r.HasQuorum = false }, "the node cannot reach a majority of the cluster"},
		"not ready":           {5, func(_ *pb.ShowClusterResponse, b *pb.Member) { b.Ready = new(false) }, "b is not ready for clients"},
		"joining":             {4, func(_ *pb.ShowClusterResponse, b *pb.Member) { b.Role = pb.MemberRole_MEMBER_ROLE_NON_VOTER }, "b is not a voter yet"},
		"behind":              {3, func(_ *pb.ShowClusterResponse, b *pb.Member) { b.Applied = new(uint64(7)) }, "b has not applied 3 of the metadata changes yet"},
		"spool":               {3, func(_ *pb.ShowClusterResponse, b *pb.Member) { b.SpooledBytes = 9 }, "b has not received 9 bytes of spooled messages yet"},
	} {
		resp := healthy(tc.size, 10)
		if tc.change != nil {
			tc.change(resp, resp.GetMembers()[1])
		}
		if got := new(stopCheck).findProblems(resp); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestSafeToStopOnABusyCluster(t *testing.T) {
	var c stopCheck
	for i, state := range []struct {
		highest, b uint64
		isSafe     bool
	}{{100, 98, false}, {200, 99, false}, {300, 298, true}} {
		resp := healthy(3, state.highest)
		resp.Members[1].Applied = new(state.b)
		if got := c.findProblems(resp); (got == "") != state.isSafe {
			t.Errorf("state %d: %q", i, got)
		}
	}
}
