package router

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// routeView has routes in order, and counts those that were read.
type routeView struct {
	routes []state.Route
	read   int
}

func (v *routeView) RoutesFrom(mountpoint, filter string, fn func(state.Route) bool) {
	for _, r := range v.routes {
		if r.Mountpoint < mountpoint || r.Mountpoint == mountpoint && r.Filter < filter {
			continue
		}
		if v.read++; !fn(r) {
			return
		}
	}
}

func listRoutes(w *world, v *routeView, mountpoint, filter string, limit int) (list []string) {
	w.EachRoute(v.RoutesFrom, mountpoint, filter, func(r *ListedRoute) bool {
		nodes := slices.Clone(r.Nodes)
		slices.Sort(nodes)
		list = append(list, strings.TrimSpace(fmt.Sprintln(r.Mountpoint+r.Filter, r.Group, nodes)))
		return len(list) < limit
	})
	return list
}

// The list has the routes of clean and durable sessions, large ones included, and of shared groups,
// and can begin anywhere.
func TestEachRoute(t *testing.T) {
	w := newWorld(t, nil)
	v := &routeView{routes: []state.Route{
		{Filter: "a", Node: self},
		{Filter: "a", Node: other},
		{Filter: "b/#", Node: 0},
		{Filter: "b/#", Node: self},
		{Filter: "t", Node: self},
		{Mountpoint: "mp", Filter: "a", Node: other},
	}}
	w.joinMany("m", 3, self, true)
	w.joinMany("n", 3, other, false)
	mounted := state.SharedMember{Session: message.SessionID{Mountpoint: "mp", ClientID: "c"}, Node: self, Group: "h", Inner: "z"}
	w.tables.setMember(mounted, &state.Session{Owner: self}, true)
	w.tables.addSubscriptions(&state.Session{ID: clientID("large"), Owner: other, Large: true}, []message.Subscription{{Filter: "b/#"}, {Filter: "$share/g/no"}})
	here, both := fmt.Sprint([]message.NodeID{self}), fmt.Sprint([]message.NodeID{self, other})
	all := []string{"a  " + both, "b/#  " + both, "t g " + both, "t  " + here, "mpa  " + fmt.Sprint([]message.NodeID{other}), "mpz h " + here}
	if got := listRoutes(w, v, "", "", 100); !slices.Equal(got, all) {
		t.Errorf("got  %q\nwant %q", got, all)
	}
	if got := listRoutes(w, v, "", "b/#", 2); !slices.Equal(got, all[1:3]) {
		t.Errorf("from the second: %q", got)
	}
	v.read = 0
	if got := listRoutes(w, v, "mp", "b", 100); !slices.Equal(got, all[5:]) || v.read != 0 {
		t.Errorf("behind the last filter: %q, %d read", got, v.read)
	}
}

// A page of routes costs the same whatever the number of shared groups.
func TestEachRoutePageCost(t *testing.T) {
	w := newWorld(t, nil)
	pageCost := func() float64 {
		return testing.AllocsPerRun(10, func() {
			if got := listRoutes(w, &routeView{}, "", "g/05", 3); len(got) != 3 || !strings.HasPrefix(got[0], "g/05 ") {
				t.Fatalf("listed %q", got)
			}
		})
	}
	addGroups := func(from, to int) {
		for i := from; i < to; i++ {
			m := state.SharedMember{Session: clientID(fmt.Sprint(i)), Node: self, Group: "g", Inner: fmt.Sprintf("g/%02d", i)}
			w.tables.setMember(m, &state.Session{Owner: self}, true)
		}
	}
	addGroups(0, 10)
	few := pageCost()
	addGroups(10, 5000)
	if many := pageCost(); many > few+10 { // each level of the tree may add one
		t.Errorf("a page of 3 routes takes %v allocations with 5,000 groups, %v with 10", many, few)
	}
}
