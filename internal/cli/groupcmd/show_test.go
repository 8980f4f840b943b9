package groupcmd

import (
	"fmt"
	"slices"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

func TestHeldJobsAreShownBesideASmallerBacklog(t *testing.T) {
	for _, c := range []struct {
		waiting    int64
		wait       *pb.Wait
		cell, text string
	}{
		{0, &pb.Wait{Kind: "takeover", Count: 20, IsProblem: true}, "0, 20 held", "0 waiting, 0 in flight, 20 held for another node"},
		{0, &pb.Wait{Kind: "takeover", Count: 20}, "0", "0 waiting, 0 in flight"}, // the jobs of other groups
		{20, &pb.Wait{Kind: "held_work", Count: 20, IsProblem: true}, "20", "20 waiting, 0 in flight"},
	} {
		g := &pb.Group{Waiting: c.waiting, Partitions: []*pb.GroupPartition{{Waits: []*pb.Wait{c.wait}}}}
		cell := fmt.Sprint(listShownCells(&command.Factory{}, g)[slices.Index(listGroupColumns(), "waiting")])
		if text := describeJobs(g); cell != c.cell || text != c.text {
			t.Errorf("%v: the cell is %q, and the text %q", c.wait, cell, text)
		}
	}
}
