package meta

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestRestartTellsOnlyWhatChanged: a member that was stopped in order builds its tables once from
// its disk after the restart, and then gets only the events that it has missed.
func TestRestartTellsOnlyWhatChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3)
		subscribe := func(c, filter string) {
			mustSubscribe(t, nodes[0], c, mustRegister(t, nodes[0], durable(c), Options{}).Epoch, Options{}, filter)
		}
		subscribe("a", "before")
		back := nodes[2]
		back.stop()
		subscribe("b", "meanwhile")
		back.start()
		poll.Until(t, "it is back", func() bool { return !back.store.Status().Provisional })
		subscribe("c", "after")
		poll.Until(t, "it has all routes", func() bool {
			return back.rec.hasRoute("before", 1) && back.rec.hasRoute("meanwhile", 1) && back.rec.hasRoute("after", 1)
		})
		back.rec.mu.Lock()
		defer back.rec.mu.Unlock()
		if back.rec.resets != 1 || !slices.Contains(back.rec.events, state.Event(state.ViewConfirmed{})) {
			t.Errorf("%d views, then %v", back.rec.resets, back.rec.events)
		}
	})
}

func TestViewDelta(t *testing.T) {
	event := []state.Event{state.SettingsChanged{}}
	for name, c := range map[string]struct {
		from    viewDelta
		entries []raft.Log
		want    int // number of events, 0 for a new view
	}{
		"nothing since":    {from: viewDelta{confirmed: true}, want: 1},
		"one entry since":  {from: viewDelta{confirmed: true}, entries: []raft.Log{{Index: 6, Term: 2}}, want: 2},
		"behind":           {from: viewDelta{index: 5, term: 2}, entries: []raft.Log{{Index: 4, Term: 2}}},
		"met":              {from: viewDelta{index: 5, term: 2}, entries: []raft.Log{{Index: 4, Term: 2}, {Index: 5, Term: 2}, {Index: 6, Term: 3}}, want: 2},
		"another in place": {from: viewDelta{index: 5, term: 2}, entries: []raft.Log{{Index: 5, Term: 3}, {Index: 6, Term: 3}}},
		"none in place":    {from: viewDelta{index: 5, term: 2}, entries: []raft.Log{{Index: 4, Term: 2}, {Index: 6, Term: 3}}},
		"too much":         {from: viewDelta{confirmed: true, events: make([]state.Event, maxDeltaEvents)}, entries: []raft.Log{{Index: 6, Term: 2}}},
	} {
		p := &c.from
		for _, l := range c.entries {
			p = p.onApplied(&l, event)
		}
		if got, ok := p.eventsSinceView(); ok != (c.want > 0) || len(got) != c.want {
			t.Errorf("%s: %d events, %v; want %d", name, len(got), ok, c.want)
		}
	}
}
