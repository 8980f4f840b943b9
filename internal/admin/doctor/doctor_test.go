package doctor

import (
	"slices"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestSlowCallIsNoSkew(t *testing.T) {
	sent := time.Unix(1000, 0)
	for reading, want := range map[int64]time.Duration{995: -5 * time.Second, 1000: 0, 1002: 0, 1003: 0, 1010: 7 * time.Second} {
		if got := measureSkew(sent, sent.Add(3*time.Second), time.Unix(reading, 0)); got != want {
			t.Errorf("reading %d: skew %v, want %v", reading, got, want)
		}
	}
}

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
