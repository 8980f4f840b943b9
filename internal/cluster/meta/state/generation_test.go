package state

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestPartings: a node that joins again imports only changes that its cluster cannot have.
func TestPartings(t *testing.T) {
	one, other := message.Generation{Number: 1, Random: 5}, message.Generation{Number: 1, Random: 6}
	living := &View{cluster: 7, generation: one, generationEnds: []*GenerationEnd{{Index: 100, Stamp: 1000}}}
	session := func(owner message.NodeID, generation uint32, index uint64) *Session {
		return &Session{Owner: owner, Epoch: message.Epoch{Cluster: 7, Generation: generation, Index: index}}
	}
	for name, c := range map[string]struct {
		former *View
		e      *Session
		want   bool
	}{
		"another cluster":           {&View{cluster: 8}, session(1, 0, 5), true},
		"known when they parted":    {&View{cluster: 7}, session(2, 0, 98), false},
		"the first that is missing": {&View{cluster: 7}, session(2, 0, 99), true},
		"made since by the others":  {&View{cluster: 7}, session(2, 0, 101), true},
		"another node's":            {&View{cluster: 7}, session(3, 0, 101), false},
		"in the journal":            {&View{cluster: 7}, session(2, 0, OverlayIndex(9)), false},
		"both recovered, before":    {&View{cluster: 7, generation: other, generationEnds: living.generationEnds}, session(2, 0, 50), false},
		"both recovered, since":     {&View{cluster: 7, generation: other, generationEnds: living.generationEnds}, session(2, 1, 50), true},
	} {
		if got := living.IsImportNeeded(c.former, c.e, 2); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
	if p := living.FindParting(&View{cluster: 7}); p.GetStamp() != 1000 {
		t.Errorf("%+v", p)
	}
}
