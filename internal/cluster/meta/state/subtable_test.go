package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestSubTable: a session gets and loses many more subscriptions than fit into a run, in any order.
// A copy made meanwhile does not change.
func TestSubTable(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	s, want := newSubTable(), map[string]stampedSub{}
	check := func(s *subTable, want map[string]stampedSub) {
		t.Helper()
		keys := slices.Sorted(maps.Keys(want))
		i := 0
		s.scan(func(e subEntry) bool {
			if i == len(keys) || e.session+e.sub.Filter != keys[i] || e.stampedSub != want[keys[i]] {
				t.Fatalf("%q stands at %d", e.session+e.sub.Filter, i)
			}
			i++
			return true
		})
		if i != len(want) || s.count != len(want) {
			t.Fatalf("%d subscriptions, %d counted, want %d", i, s.count, len(want))
		}
	}
	for round := range 8 {
		frozen, then := s.copy(), maps.Clone(want)
		for i := range 1000 {
			session, filter := fmt.Sprint(r.IntN(3)), fmt.Sprintf("%03d", r.IntN(200))
			key := session + filter
			if old, ok := s.get(session, filter); ok != (want[key] != stampedSub{}) || old.stampedSub != want[key] {
				t.Fatalf("got %v of %s, want %v", old, key, want[key])
			}
			if r.IntN(9) < 4+round%2*2 { // alternates between more removals and more additions
				s.remove(session, filter)
				delete(want, key)
				continue
			}
			h := stampedSub{message.Subscription{Filter: filter, QoS: 1}, Stamp{Time: uint64(1 + i)}}
			if old, existed := s.set(session, h); existed != (want[key] != stampedSub{}) || old != want[key] {
				t.Fatalf("replaced %v of %s, want %v", old, key, want[key])
			}
			want[key] = h
		}
		check(&s, want)
		check(&frozen, then)
	}
}

// TestSubTableLoad: a session with more subscriptions than fit into a run is loaded in several
// runs.
func TestSubTableLoad(t *testing.T) {
	s := newSubTable()
	for _, session := range []string{"a", "b", "c"} {
		var all []stampedSub
		for i := range 3*maxRun + 1 {
			all = append(all, stampedSub{sub: message.Subscription{Filter: fmt.Sprintf("%04d", 2*i)}})
		}
		s.appendSession(session, all)
	}
	for i := range 6*maxRun + 2 {
		if _, ok := s.get("b", fmt.Sprintf("%04d", i)); ok != (i%2 == 0) {
			t.Fatalf("subscription %d: %v", i, ok)
		}
	}
}
