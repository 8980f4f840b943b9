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
		"two nodes":           {2, nil, "b has not reported whether it can serve clients alone"},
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

func TestSafeToStopWithTwoCopies(t *testing.T) {
	const current, behind, holderDown = pb.CopyState_COPY_STATE_CURRENT, pb.CopyState_COPY_STATE_CATCHING_UP, pb.CopyState_COPY_STATE_HOLDER_DOWN
	for name, tc := range map[string]struct {
		node, holder byte // a is to stop, and e is down
		state        pb.CopyState
		want         string
	}{
		"own copy is current":     {'a', 'b', current, ""},
		"holds a current copy":    {'b', 'a', current, ""},
		"own copy catches up":     {'a', 'b', behind, "the second copy of a on b is still catching up"},
		"another copy catches up": {'b', 'c', behind, "the second copy of b on c is still catching up"},
		"own holder is down": {
			'a', 'e', holderDown, "the second copy of a is on e, which is down (another node gets a copy after message_store.new_copy_after)",
		},
		"another holder is down":  {'b', 'e', holderDown, ""},
		"stands in":               {'e', 'a', current, "a has the only available copy of the queues of e, which is down (start or remove that node first)"},
		"another node stands in":  {'e', 'b', current, ""},
		"copy can never catch up": {'e', 'a', behind, ""},
	} {
		resp := healthy(5, 10)
		resp.Members[4].Running = false
		m := resp.GetMembers()[tc.node-'a']
		m.CopyHolder, m.CopyState = string(tc.holder), tc.state
		if got := new(stopCheck).findProblems(resp); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// A large copy takes longer than the time limits in scripts that wait for a restarted node.
func TestClusterIsHealthyWhileACopyCatchesUp(t *testing.T) {
	resp := healthy(3, 10)
	resp.Members[0].CopyHolder, resp.Members[0].CopyState = "b", pb.CopyState_COPY_STATE_CATCHING_UP
	if got := FindProblems(resp); got != "" {
		t.Error(got)
	}
}

func TestSafeToStopInAPair(t *testing.T) {
	for want, change := range map[string]func(a, b *pb.Member){
		"": func(_, _ *pb.Member) {},
		"b may not serve clients alone (x = off)":  func(_, b *pb.Member) { b.Autonomy.Obstacles = []string{"x = off"} },
		"b is cordoned and accepts no new clients": func(_, b *pb.Member) { b.Cordoned = true },
		"b is not ready for clients":               func(_, b *pb.Member) { b.Ready = new(false) },
		"the second copy of a is not current yet":  func(a, _ *pb.Member) { a.CopyMissing = true },
		"the second copy of b is not current yet":  func(_, b *pb.Member) { b.CopyMissing, b.CopyState = true, pb.CopyState_COPY_STATE_CURRENT },
		"a is still exchanging metadata changes with the other node": func(a, _ *pb.Member) {
			a.NotReadyReasons = []*pb.NotReadyReason{{Code: MetadataBehind}}
		},
		"only 0 of 2 voters would be running, which is not a majority (unavailable: b)": func(_, b *pb.Member) { b.Running = false },
	} {
		resp := healthy(2, 10)
		resp.Members[1].Autonomy = &pb.Autonomy{}
		change(resp.Members[0], resp.Members[1])
		if got := new(stopCheck).findProblems(resp); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
