package order

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

func TestDispatchedSetBehavesLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var set dispatchedSet
		want := map[ticket.ID]Dispatched{}
		for step := range 200 {
			id := ticket.ID{Time: ticket.Time(rapid.IntRange(1, 4*maxSearched).Draw(t, "id"))}
			if _, has := want[id]; has && rapid.Bool().Draw(t, "removes") {
				set.remove(id)
				delete(want, id)
			} else {
				want[id] = Dispatched{ID: id, Since: ticket.Time(step), Stage: Queued}
				set.put(want[id])
			}
			if _, has := want[id]; len(set.jobs) != len(want) || has != (set.find(id) != nil) {
				t.Fatalf("the set has %v, want %v", set.jobs, want)
			}
			for id, d := range want {
				if found := set.find(id); found == nil || *found != d {
					t.Fatalf("found %v, want %v", found, d)
				}
			}
		}
	})
}
