package groupstats

import (
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestGroupIsNotIdleWhileJobsWaitOnASilentNode(t *testing.T) {
	judge := func(rate float64, waits ...*pb.Wait) (text string) {
		g := &pb.Group{Name: "g", OnlineMembers: 1, OutRate: rate, Partitions: []*pb.GroupPartition{{Node: "n1", Waits: waits}}}
		for _, f := range Sum([]*pb.Group{g}, true)[0].GetVerdict() {
			text += f.GetText()
		}
		return text
	}
	for _, rate := range []float64{0, 5} {
		if got := judge(rate, &pb.Wait{Kind: "takeover", Count: 40, IsProblem: true, Text: "40 wait."}); got != "40 wait." {
			t.Errorf("at %v jobs a second, the verdict is %q", rate, got)
		}
		if got := judge(rate); !strings.Contains(got, "on the nodes that answered") {
			t.Errorf("at %v jobs a second, the verdict without a node is %q", rate, got)
		}
	}
}
