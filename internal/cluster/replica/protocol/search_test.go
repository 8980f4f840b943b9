package protocol_test

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/search"
)

var isDeep = flag.Bool("deep", false, "search larger models, which takes minutes")

func (b bounds) String() string {
	return fmt.Sprintf("nodes=%d,writes=%d,takeovers=%d,faults=%d,kinds=%09b", b.nodes, b.writes, b.takeovers, b.faults, b.kinds)
}

func runSearch(m *model) search.Result {
	result := search.Run(m, m.w)
	result.Trace = strings.ReplaceAll(result.Trace, " 0", "") // no step has a number
	return result
}

func checkAllStates(t *testing.T, b bounds) {
	t.Helper()
	checkModel(t, newModel(b, ""))
}

func checkModel(t *testing.T, m *model) {
	t.Helper()
	result := runSearch(m)
	t.Log(result.States, "states")
	if result.Fault != "" {
		t.Errorf("%s after: %s", result.Fault, result.Trace)
	}
}

// Until the third commit of a store, its replica has no Lineage.Copied. Losing both disks leads to such a store.
func TestFirstMessageOfANewStoreSurvivesItsDisk(t *testing.T) {
	checkAllStates(t, bounds{nodes: 3, writes: 1, faults: 3, kinds: lostDisks})
}

func TestAllStates(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	for nodes := 2; nodes <= 3; nodes++ {
		list := []bounds{{nodes: nodes, writes: 1, takeovers: 1, faults: 2, kinds: allFaults}}
		if *isDeep {
			list = []bounds{
				{nodes: nodes, writes: 2, takeovers: 2, faults: 2, kinds: allFaults},
				{nodes: nodes, writes: 1, takeovers: 1, faults: 3, kinds: crashes | stalls | cuts},
				{nodes: nodes, writes: 1, takeovers: 1, faults: 3, kinds: crashes | lostDisks | plannedStops},
			}
		}
		for _, b := range list {
			t.Run(b.String(), func(t *testing.T) { checkAllStates(t, b) })
		}
	}
}

// The primary learns that MayGoAlone has changed before the record and the holder do.
func TestAllStatesOfAGrowingPair(t *testing.T) {
	b := bounds{nodes: 2, writes: 1, takeovers: 1, faults: 2, kinds: primaryStalls | timeouts | plannedStops}
	if *isDeep {
		b.kinds = allFaults
	}
	m := newModel(b, "")
	m.mayGrow = true
	checkModel(t, m)
}

func TestAllStatesOfAShrinkingCluster(t *testing.T) {
	b := bounds{nodes: 3, writes: 1, takeovers: 1, faults: 2, kinds: cuts | timeouts}
	if *isDeep {
		b.kinds = allFaults
	}
	m := newModel(b, "")
	m.mayShrink = true
	checkModel(t, m)
}

// The primary ends at any step of its start, again and again. Its replica stays usable in every state.
func TestAllStatesOfFailingStarts(t *testing.T) {
	for nodes := 2; nodes <= 3; nodes++ {
		checkAllStates(t, bounds{nodes: nodes, writes: 1, takeovers: 2, faults: 3, kinds: primaryCrashes | plannedStops})
	}
}
