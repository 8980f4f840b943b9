package brokercmd

import (
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestCountFullMembers(t *testing.T) {
	for _, c := range []struct{ voters, nonVoters, want int }{
		{voters: 2, want: 2},
		{voters: 2, nonVoters: 1, want: 2}, // the third is still catching up
		{voters: 5, nonVoters: 2, want: 7},
	} {
		cluster := &pb.ShowClusterResponse{Members: []*pb.Member{{Running: false}}}
		for range c.voters {
			cluster.Members = append(cluster.Members, &pb.Member{Running: true, Role: pb.MemberRole_MEMBER_ROLE_VOTER})
		}
		for range c.nonVoters {
			cluster.Members = append(cluster.Members, &pb.Member{Running: true, Role: pb.MemberRole_MEMBER_ROLE_NON_VOTER})
		}
		if got := countFullMembers(cluster); got != c.want {
			t.Errorf("%d voters and %d others count as %d, want %d", c.voters, c.nonVoters, got, c.want)
		}
	}
}
