package check

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func TestMessageMayWaitForANodeThatIsCutOff(t *testing.T) {
	for awaited, want := range map[string]string{"n3": "", "n1": "late ×1"} {
		s := newStory()
		s.lose("m9").receive("m9", 112*sec)
		s.disturb("n3", record.Cut).Waits = []record.Wait{{Interval: s.Faults[0].Interval, Node: "n2", Client: "sub", Awaited: awaited}}
		if got := Run(s.Run); got.Summary() != want || len(got.Excuses) > 0 {
			t.Errorf("waiting for %s: findings %q and excuses %v, want %q", awaited, got.Summary(), got.Excuses, want)
		}
	}
}
