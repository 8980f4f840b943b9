package dispatch

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

func TestJobTableAgreesWithAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table jobTable
		model := map[ticket.ID]Job{}
		for step := range rapid.IntRange(1, 300).Draw(t, "steps") {
			id := ticket.ID{Run: ticket.Run(rapid.IntRange(0, 3).Draw(t, "run")), Time: ticket.Time(rapid.IntRange(0, 15).Draw(t, "time"))}
			want, exists := model[id]
			if table.has(id) != exists {
				t.Fatalf("has(%v) is not %v", id, exists)
			}
			if !exists && rapid.Bool().Draw(t, "add") {
				model[id] = Job{Bytes: step}
				table.add(id, model[id])
			} else if got, ok := table.remove(id); got != want || ok != exists {
				t.Fatalf("remove(%v) returned %v, %v; want %v, %v", id, got, ok, want, exists)
			} else {
				delete(model, id)
			}
			if got := maps.Collect(table.visit); !maps.Equal(got, model) || table.count != len(model) {
				t.Fatalf("the table has %d jobs, %v; want %v", table.count, got, model)
			}
		}
		for id := range table.visit { // the caller may remove jobs meanwhile
			if _, ok := table.remove(id); !ok {
				t.Fatalf("%v was visited twice", id)
			}
		}
		if table.count != 0 {
			t.Fatalf("%d jobs were not visited", table.count)
		}
	})
}
