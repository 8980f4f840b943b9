package waitreport

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

func TestEveryKindHasItsOwnWordsAndTheSameForm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, k := range waits.ListKinds() {
			w := DescribeAll("n1", waits.List{{Kind: k, Name: "n2", Count: 3, Until: time.Now().Add(time.Minute)}})[0]
			hasForm := strings.HasPrefix(w.GetText(), "n1 holds back "+w.GetSubject()) &&
				strings.HasSuffix(w.GetText(), "It waits for n2 for at most another 60 s.")
			if !hasForm || w.GetSubject() == "work" || w.GetCommand() != "mqadmin node release-held --node n1" || w.GetObstacle() != "" {
				t.Errorf("%s: %v", k, w)
			}
		}
	})
}

func TestAnObstacleTakesThePlaceOfTheCommand(t *testing.T) {
	reasons := map[string]bool{"": true}
	for o := waits.NodeRuns; o <= waits.Ending; o++ {
		w := DescribeAll("n1", waits.List{{Kind: waits.Takeover, Name: "n2", Obstacle: o}})[0]
		if reasons[w.GetObstacle()] || w.GetCommand() != "" || strings.Contains(w.GetHelp(), "release-held") || w.RemainingSeconds != nil {
			t.Errorf("obstacle %d: %v", o, w)
		}
		reasons[w.GetObstacle()] = true
	}
}

func TestGroupGetsItsOwnJobsAndARemarkOnTheTakeover(t *testing.T) {
	a, b := groupinfo.Key{Name: "a"}, groupinfo.Key{Name: "b"}
	order, held := waits.Wait{Kind: waits.TopicOrder, Name: "n2"}, waits.Wait{Kind: waits.HeldWork, Name: "n2"}
	order.AddGroup(a, 2)
	order.AddGroup(b, 5)
	held.AddGroup(b, 1)
	got := DescribeForGroup("n1", waits.List{held, order, {Kind: waits.Takeover, Name: "n2"}, {Kind: waits.Spool, Count: 1}}, a)
	if len(got) != 2 || got[0].GetSubject() != "2 jobs with the policy by_topic" || !got[0].GetIsProblem() || got[1].GetIsProblem() {
		t.Errorf("got %v", got)
	}
}

func TestWaitForProofNamesTheJobsTheCommandAndTheWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := DescribeAll("n1", waits.List{{Kind: waits.Takeover, Name: "n2", Count: 600, NeedsProof: true, Until: time.Now().Add(time.Minute)}})[0]
		hasText := strings.Contains(w.GetText(), "600 jobs of n2") && strings.Contains(w.GetText(), "QoS 0 and 2 wait for n2 without a time limit")
		if !hasText || w.RemainingSeconds != nil || w.GetCommand() == "" || !strings.Contains(w.GetHelp(), "Add a witness") {
			t.Errorf("got %v", w)
		}
	})
}
