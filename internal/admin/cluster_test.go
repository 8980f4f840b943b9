package admin

import (
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// A member runs since it has started, not since the link to it is up.
func TestMembersTellSinceWhenTheyRun(t *testing.T) {
	started := time.Unix(1700000000, 0)
	link := started.Add(time.Hour)
	member := func(name string, running bool) *pb.Member {
		return &pb.Member{Node: name, Running: running, Since: timestamp(link)}
	}
	nodes := &fake{
		cluster: func() *pb.ShowClusterResponse {
			return &pb.ShowClusterResponse{Node: "n1", Members: []*pb.Member{member("n1", true), member("n2", true), member("n3", false)}}
		},
		started: started,
	}
	n2 := start(t, nodes, nil, as(memberID))
	conn := start(t, nodes, func(c *Config) { c.Peers = fakePeers{"n2": n2} }, as(adminID))
	resp, err := pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []time.Time{started, started, link} {
		if m := resp.GetMembers()[i]; !m.GetSince().AsTime().Equal(want) {
			t.Errorf("%s since %v, want %v", m.GetNode(), m.GetSince().AsTime(), want)
		}
	}
}

// spooling is a node with messages for n3 on its disk.
type spooling struct {
	Node
	bytes int64
}

func (s spooling) Status() *pb.GetNodeStatusResponse {
	return &pb.GetNodeStatusResponse{SpooledBytes: map[string]int64{"n3": s.bytes}}
}

func TestSpoolsOfAllMembersAreSummed(t *testing.T) {
	nodes := &fake{cluster: func() *pb.ShowClusterResponse {
		return &pb.ShowClusterResponse{Node: "n1", Members: []*pb.Member{{Node: "n1", Running: true}, {Node: "n2", Running: true}, {Node: "n3"}}}
	}}
	n2 := start(t, nodes, func(c *Config) { c.Node = spooling{c.Node, 20} }, as(memberID))
	conn := start(t, nodes, func(c *Config) { c.Node, c.Peers = spooling{c.Node, 100}, fakePeers{"n2": n2} }, as(adminID))
	resp, err := pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []int64{0, 0, 120} {
		if m := resp.GetMembers()[i]; m.GetSpooledBytes() != want {
			t.Errorf("%d bytes wait for %s, want %d", m.GetSpooledBytes(), m.GetNode(), want)
		}
	}
}

// A member runs if it answers: the link to one that hangs is up for a while.
func TestWhoDoesNotAnswerDoesNotRun(t *testing.T) {
	nodes := &fake{cluster: func() *pb.ShowClusterResponse {
		v := &pb.ShowClusterResponse{Node: "n1"}
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			v.Members = append(v.Members, &pb.Member{Node: name, Running: name != "n4"})
		}
		return v
	}}
	n2 := start(t, &fake{}, nil, as(memberID))
	conn := start(t, nodes, func(c *Config) { c.Peers = fakePeers{"n2": n2, "n3": nil, "n4": nil} }, as(adminID))
	resp, err := pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []bool{true, true, false, false} {
		if m := resp.GetMembers()[i]; m.GetRunning() != want || (m.Ready != nil) != want {
			t.Errorf("%+v", m)
		}
	}
}
