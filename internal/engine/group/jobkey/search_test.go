package jobkey

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file searches all states of a model in which each of three nodes gets a job with the same key. Notes can be lost, repeated and
// overtaken, nodes crash, and one leaves. The rounds are those of the package.

const nodes = 3

var theUse = Use{Hash: HashOf("jobs", "key")}

type durability uint8

const (
	absent durability = iota
	unsynced
	synced
)

type jobState uint8

const (
	unchecked jobState = iota
	// admitted jobs reach a worker when their record is synced.
	admitted
	delivered
	deleted
	// forgotten: a crash has come before the job was on the disk, so its publisher has no answer.
	forgotten
)

type modelNode struct {
	job    jobState
	record durability
	// These describe the round.
	isAsking, hasYielded bool
	finding              Verdict
	answered             [nodes]bool
	// question says where the round's question is under way, and answer holds 1 + the verdict that is on its way back.
	question [nodes]bool
	answer   [nodes]Verdict
}

type model struct {
	node [nodes]modelNode
	// The last node leaves: it copies its record to the first one, and then is gone.
	hasPassedOn, hasLeft bool
	crashes              uint8
}

// rules can each be switched off, to show that the search would notice.
type rules struct{ claims, honoursYield, awaitsSync, restartsAfterLeave bool }

func (n *modelNode) toRound() (r Round) {
	if !n.isAsking {
		return r
	}
	r.Add(theUse)
	r.Record(0, Finding{Verdict: n.finding})
	if n.hasYielded {
		r.Defend(theUse.Hash, 1, 0)
	}
	return r
}

func (n *modelNode) endRound() { *n = modelNode{job: n.job, record: n.record} }

func (m model) isMember(i int) bool { return i < nodes-1 || !m.hasLeft }

// eachStep calls next with all successors.
func (m model) eachStep(rules rules, next func(model)) {
	step := func(change func(*model)) {
		after := m
		change(&after)
		next(after)
	}
	for i, n := range m.node {
		if !m.isMember(i) {
			continue
		}
		if n.job == unchecked && !n.isAsking {
			step(func(m *model) { m.node[i].isAsking = true })
		}
		if n.record == unsynced {
			step(func(m *model) { m.node[i].record, m.node[i].job = synced, delivered })
		}
		if m.crashes > 0 {
			for _, job := range []jobState{unchecked, forgotten} {
				step(func(m *model) { m.crash(i, job) })
			}
		}
		isComplete := n.isAsking
		for k := range nodes {
			if n.isAsking && k != i && m.isMember(k) && !n.answered[k] {
				isComplete = false
				m.eachExchange(i, k, rules, step)
			}
		}
		if isComplete {
			step(func(m *model) { m.finish(i, rules) })
		}
	}
	switch last := m.node[nodes-1]; {
	case last.job < delivered || m.hasLeft:
	case !m.hasPassedOn && m.node[0].record != unsynced:
		step(func(m *model) { m.hasPassedOn, m.node[0].record = true, max(m.node[0].record, last.record) })
	case m.hasPassedOn:
		step(func(m *model) {
			m.hasLeft = true
			for i := 0; rules.restartsAfterLeave && i < nodes; i++ {
				m.node[i].endRound()
			}
		})
	}
}

func (m *model) crash(i int, job jobState) {
	m.crashes--
	n := &m.node[i]
	if n.endRound(); n.record == unsynced {
		n.record, n.job = absent, job
	}
}

// eachExchange has the steps by which node i gets the answer of node k. Losing a note leads to no new state, because i may always ask again.
func (m model) eachExchange(i, k int, rules rules, step func(func(*model))) {
	n := m.node[i]
	step(func(m *model) { m.node[i].question[k] = true })
	if n.question[k] && (m.node[k].record != unsynced || !rules.awaitsSync) {
		step(func(m *model) {
			verdict, other := Repeat, &m.node[k]
			if other.record == absent {
				round := other.toRound()
				if verdict = New; rules.claims {
					verdict = round.Defend(theUse.Hash, message.NodeID(k), message.NodeID(i))
					other.hasYielded = other.isAsking && round.claims[theUse.Hash]
				}
			}
			m.node[i].question[k], m.node[i].answer[k] = false, 1+verdict
		})
	}
	if n.answer[k] != 0 {
		step(func(m *model) {
			round := n.toRound()
			round.Record(0, Finding{Verdict: n.answer[k] - 1})
			asker := &m.node[i]
			asker.finding, asker.answered[k] = round.findings[0].Verdict, true
			asker.question[k], asker.answer[k] = false, 0
		})
	}
}

func (m *model) finish(i int, rules rules) {
	n := &m.node[i]
	n.hasYielded = n.hasYielded && rules.honoursYield
	round := n.toRound()
	switch verdict := round.Judge(0).Verdict; {
	case verdict == Contested:
	case verdict == Repeat || n.record != absent:
		n.job = deleted
	default:
		n.job, n.record = admitted, unsynced
	}
	n.endRound()
}

// judge returns the promise that a state breaks, and whether nothing is left to do.
func (m model) judge() (fault string, isFinal bool) {
	count := map[jobState]int{}
	for _, n := range m.node {
		count[n.job]++
	}
	isFinal = count[unchecked]+count[admitted] == 0
	switch {
	case count[delivered] > 1:
		return "twice", isFinal
	case isFinal && count[delivered] == 0 && count[deleted] > 0:
		return "lost", isFinal
	}
	return "", isFinal
}

// search returns the first fault, or "stuck" if some state leads to no end.
func search(rules rules) (fault string, states int) {
	start := model{crashes: 1}
	before := map[model][]model{start: nil}
	var ends []model
	for open := []model{start}; len(open) > 0; {
		m := open[len(open)-1]
		open = open[:len(open)-1]
		fault, isFinal := m.judge()
		if fault != "" {
			return fault, len(before)
		}
		if isFinal {
			ends = append(ends, m)
			continue
		}
		m.eachStep(rules, func(next model) {
			if _, isKnown := before[next]; !isKnown {
				open = append(open, next)
			}
			before[next] = append(before[next], m)
		})
	}
	states = len(before)
	for ; len(ends) > 0; ends = ends[1:] {
		ends = append(ends, before[ends[0]]...)
		delete(before, ends[0])
	}
	if len(before) > 0 {
		return "stuck", states
	}
	return "", states
}

func TestKeyIsAdmittedOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	fault, states := search(rules{true, true, true, true})
	if t.Logf("%d states", states); fault != "" {
		t.Errorf("the key is %s", fault)
	}
}

func TestEachRuleIsNeeded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for without, want := range map[rules]string{
		{false, true, true, true}: "twice",
		{true, false, true, true}: "twice",
		{true, true, false, true}: "lost",
		{true, true, true, false}: "twice",
	} {
		if fault, _ := search(without); fault != want {
			t.Errorf("with %+v, the search finds %q, want %q", without, fault, want)
		}
	}
}
