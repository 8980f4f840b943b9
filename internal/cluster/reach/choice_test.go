package reach

import (
	"fmt"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

const maxNodes = 5

// model is a cluster with a fixed leader, and cuts that appear together and heal together. The nodes are numbered from 1.
type model struct {
	nodes, leader message.NodeID
	isCut         [maxNodes + 1][maxNodes + 1]bool
	hasCopies     bool // on the leader
	choose        func(view) Service
}

type world struct {
	// chosen has the decisions, which the nodes carry out in a later step.
	service, chosen [maxNodes + 1]Service
	isHealed        bool
}

func (m *model) each(yield func(message.NodeID) bool) {
	for id := range m.nodes {
		if !yield(id + 1) {
			return
		}
	}
}

func (m *model) reaches(w world, a, b message.NodeID) bool { return w.isHealed || !m.isCut[a][b] }

func (m *model) areLinked(w world, a, b message.NodeID) bool {
	return m.reaches(w, a, b) && w.service[a] != Withdrawn && w.service[b] != Withdrawn
}

func (m *model) listPartners(w world, of message.NodeID) (partners []message.NodeID) {
	for id := range m.each {
		if m.areLinked(w, of, m.leader) && m.areLinked(w, id, m.leader) && m.areLinked(w, of, id) {
			partners = append(partners, id)
		}
	}
	return partners
}

func (m *model) decide(w world, self message.NodeID) Service {
	v := view{self: self}
	if m.areLinked(w, self, m.leader) {
		v.leader = m.leader
	}
	if m.hasCopies {
		v.holder = m.leader
	}
	for id := range m.each {
		v.voters = append(v.voters, id)
		other := member{id: id, isReached: m.reaches(w, self, id)}
		if other.isReached {
			other.partners = m.listPartners(w, id)
		}
		if id != self {
			v.others = append(v.others, other)
		}
	}
	return m.choose(v)
}

func (m *model) Next(w world, visit func(search.Step, world)) {
	for id := range m.each {
		next, step := w, search.Step{Name: "decides", Of: int(id)}
		if w.chosen[id] == w.service[id] {
			next.chosen[id] = m.decide(w, id)
		} else {
			next.service[id], step.Name = w.chosen[id], "acts"
		}
		visit(step, next)
	}
	if m.IsSettled(w) {
		w.isHealed = true
		visit(search.Step{Name: "the cuts heal", IsChance: true}, w)
	}
}

func (m *model) FindFault(w world) string {
	switch {
	case 2*len(m.listPartners(w, m.leader)) <= int(m.nodes):
		return "the majority is lost"
	case w.service[m.leader] != Open:
		return "the leader gives way"
	}
	return ""
}

// IsSettled requires that no node wants to change, and that the nodes with clients all reach each other.
func (m *model) IsSettled(w world) bool {
	for a := range m.each {
		if m.decide(w, a) != w.service[a] || w.isHealed && w.service[a] != Open {
			return false
		}
		for b := range m.each {
			if w.service[a] == Open && w.service[b] == Open && !m.reaches(w, a, b) {
				return false
			}
		}
	}
	return w.service == w.chosen
}

// searchCuts tries every set of cuts that leaves the leader a majority, and describes the first fault.
func searchCuts(m model) string {
	for set := range 1 << (m.nodes * (m.nodes - 1) / 2) {
		var cuts []string
		for a := range m.each {
			for b := a + 1; b <= m.nodes; b++ {
				m.isCut[a][b], m.isCut[b][a] = set&1 == 1, set&1 == 1
				if set >>= 1; m.isCut[a][b] {
					cuts = append(cuts, fmt.Sprintf("%d-%d", a, b))
				}
			}
		}
		if m.FindFault(world{}) != "" {
			continue
		}
		if r := search.Run(&m, world{}); r.Fault != "" {
			return fmt.Sprintf("%s with the cuts %v: %s", r.Fault, cuts, r.Trace)
		}
	}
	return ""
}

func TestEverySetOfCutsSettles(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	for nodes := message.NodeID(3); nodes <= maxNodes; nodes++ {
		for _, hasCopies := range []bool{false, true} {
			if fault := searchCuts(model{nodes: nodes, leader: 2, hasCopies: hasCopies, choose: view.chooseService}); fault != "" {
				t.Errorf("%d nodes, copies %v: %s", nodes, hasCopies, fault)
			}
		}
	}
}

func TestEachServiceIsNeeded(t *testing.T) {
	for _, c := range [][2]Service{{Outvoted, Open}, {CutOff, Open}, {CutOff, Withdrawn}, {Withdrawn, Open}} {
		flawed := func(v view) Service {
			if s := v.chooseService(); s != c[0] {
				return s
			}
			return c[1]
		}
		fault := searchCuts(model{nodes: 4, leader: 2, hasCopies: true, choose: flawed})
		if t.Log(fault); fault == "" {
			t.Errorf("the search finds no fault if a node is %v instead of %v", c[1], c[0])
		}
	}
}

func TestNodeKeepsClientsThatHaveNoBetterPlace(t *testing.T) {
	all := []message.NodeID{1, 2, 3}
	for name, v := range map[string]view{
		"another voter has ended":     {others: []member{{id: 1, hasEnded: true}, {id: 2}}},
		"the election is slow":        {others: []member{{id: 1, isReached: true}, {id: 2, isReached: true}}},
		"the node may serve alone":    {servesAlone: true, others: []member{{id: 1}, {id: 2}}},
		"only the witness is missing": {leader: 2, others: []member{{id: 1, isWitness: true}, {id: 2, isReached: true, partners: all}}},
	} {
		v.self, v.voters = 3, all
		if got := v.chooseService(); got != Open {
			t.Errorf("%s: the node is %v", name, got)
		}
	}
}
