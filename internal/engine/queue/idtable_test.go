package queue

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestIDTable compares an idTable with a map, for identifiers that share slots too.
func TestIDTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table idTable[entry]
		model := map[uint16]*entry{}
		pids := rapid.OneOf(rapid.Uint16Range(1, 20), rapid.SampledFrom([]uint16{8, 16, 24, 7, 15, 65535, 32767, 32768}))
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			pid := pids.Draw(t, "pid")
			switch e := model[pid]; {
			case rapid.Bool().Draw(t, "add"):
				model[pid] = &entry{pid: pid}
				table.set(pid, model[pid])
			case e != nil:
				table.remove(pid)
				table.remove(pid) // changes nothing
				delete(model, pid)
			default:
				table.remove(pid)
			}
			if table.len() != len(model) || len(table.all()) != len(model) {
				t.Fatalf("%d entries, all has %d instead of %d", table.len(), len(table.all()), len(model))
			}
			for pid := range uint16(32) {
				if table.find(pid) != model[pid] {
					t.Fatalf("wrong entry for %d", pid)
				}
			}
			for _, e := range model {
				if table.find(e.pid) != e || !slices.Contains(table.all(), e) {
					t.Fatalf("entry for %d is missing", e.pid)
				}
			}
		}
	})
}

// A client may hold packet identifiers from a registration with the same index, from before the metadata was wiped or recovered.
func TestIdentifiersBeginElsewhereWhenAnIndexRepeats(t *testing.T) {
	before := message.Epoch{Cluster: 0x90a687a4c7fd6edf, Generation: 1, Index: 104}
	wiped, recovered := before, before
	wiped.Cluster, recovered.Generation = 0xd2a30b0f94151503, 2
	for _, after := range []message.Epoch{wiped, recovered} {
		if d := int(firstIDOffset(after)) - int(firstIDOffset(before)); max(d, -d) < 1000 {
			t.Errorf("the identifiers of %+v begin %d after those of %+v", after, d, before)
		}
	}
}
