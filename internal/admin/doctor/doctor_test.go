package doctor

import (
	"slices"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestProblemsAreSortedBySeverity(t *testing.T) {
	majors := []*pb.Problem{{Text: "node down", Critical: true}, {Text: "messages dropped"}, {Text: "certificate expires"}}
	found := []*pb.Problem{{Check: "config", Text: "drift"}, {Check: "clock", Text: "skew"}, {Check: "messages", Text: "lost", Critical: true}}
	var got []string
	for _, p := range sortProblems(majors, found, []*pb.Problem{{Text: "cordon"}}) {
		got = append(got, p.GetText())
	}
	if want := []string{"node down", "lost", "messages dropped", "certificate expires", "skew", "drift", "cordon"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
