package stage_test

import (
	"flag"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/search"
)

var isDeep = flag.Bool("deep", false, "search with one more fault in each history")

func TestAllHistories(t *testing.T) {
	for _, c := range []struct {
		name   string
		goals  []uint8
		faults uint8
	}{
		{"two join each other", []uint8{1, 0}, 2},
		{"a pair gains a third node", []uint8{1, 0, 0}, 1},
		{"a chain", []uint8{1, 2, 2}, 1},
		{"a ring", []uint8{1, 2, 0}, 1},
		{"four that may form two pairs", []uint8{1, 2, 3, 2}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			if *isDeep {
				c.faults++
			}
			m := &model{goals: c.goals}
			r := search.Run(m, m.begin(c.faults))
			t.Log(r.States, "states")
			if r.Fault != "" {
				t.Errorf("%s after: %s", r.Fault, r.Trace)
			}
		})
	}
}

func TestEachProtectionIsNeeded(t *testing.T) {
	for removed, want := range map[protection]string{
		admittingStage: leftBehind, secondCount: leftBehind, clusterCheck: wrongCluster, earlyImport: lostObjects,
		invitation: search.NoProgress, newcomerExpiry: search.NoProgress, mergeRecord: earlyService,
	} {
		m := &model{goals: []uint8{1, 2, 2}, removed: removed}
		if r := search.Run(m, m.begin(1)); r.Fault != want {
			t.Errorf("without the rule that %s, the search found %q, want %q", removed, r.Fault, want)
		}
	}
}
