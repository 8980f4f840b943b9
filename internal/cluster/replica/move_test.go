package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// layout has the zone and the holder of each node, by its id. The id 0 is not used.
type layout struct {
	zones   []string
	holders []message.NodeID
}

func (l layout) listCandidates(self int) (list []candidate) {
	for id := 1; id < len(l.zones); id++ {
		c := candidate{id: message.NodeID(id), isSameZone: l.zones[id] != "" && l.zones[id] == l.zones[self]}
		for _, holder := range l.holders {
			if holder == c.id {
				c.replicas++
			}
		}
		if id != self {
			list = append(list, c)
		}
	}
	return list
}

// moveOne moves the first replica that has a better holder, and returns its node or 0.
func (l layout) moveOne(order []int) int {
	for _, node := range order {
		if next, _ := findBetterHolder(l.listCandidates(node), state.Replica{Node: message.NodeID(node), Holder: l.holders[node]}); next != 0 {
			l.holders[node] = next
			return node
		}
	}
	return 0
}

func TestMovesEndWithAnEvenSpread(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.IntRange(minLoadCandidates+1, 12).Draw(t, "nodes")
		l := layout{make([]string, size+1), make([]message.NodeID, size+1)}
		var nodes []int
		for node := 1; node <= size; node++ {
			nodes = append(nodes, node)
			l.zones[node] = rapid.SampledFrom([]string{"a", "a", "b", "c", ""}).Draw(t, "zone")
			l.holders[node] = message.NodeID(rapid.IntRange(1, size).Filter(func(id int) bool { return id != node }).Draw(t, "holder"))
		}
		for moves := 0; l.moveOne(rapid.Permutation(nodes).Draw(t, "order")) != 0; moves++ {
			if moves > 3*size {
				t.Fatalf("the moves do not end: %v", l)
			}
		}
		for _, node := range nodes {
			list := l.listCandidates(node)
			best := findBest(list, message.NodeID(node))
			for _, c := range list {
				if c.id == l.holders[node] && (c.isSameZone != best.isSameZone || c.replicas > best.replicas+1) {
					t.Fatalf("node %d has the holder %+v instead of %+v: %v", node, c, best, l)
				}
			}
		}
	})
}

func TestNextHolderIsStuckWhenItComesNoCloser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l lag
		for i, c := range []struct {
			bytes   int64
			isStuck bool
		}{{900, false}, {950, false}, {800, false}, {800, false}, {850, true}, {100, false}} {
			if got := l.isStuck(c.bytes, 2*time.Minute); got != c.isStuck {
				t.Errorf("minute %d: stuck = %t", i, got)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestRejectedCandidateIsTriedAfterTheOthers(t *testing.T) {
	var p placement
	list := []candidate{{id: 2, isSameZone: true}, {id: 3}, {id: 4}}
	var tried []message.NodeID
	for range 3 {
		next, _ := p.findNextHolder(list, state.Replica{Node: 1, Holder: 2})
		p.reject(next)
		tried = append(tried, next)
	}
	if tried[0] == tried[1] || tried[2] != tried[0] {
		t.Errorf("the order of the attempts is %v", tried)
	}
}
