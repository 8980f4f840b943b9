//go:build !race

package order

import (
	"math/bits"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// This file adds a durable member to the model, which reconnects along model.route at any moment, also during a handover. Each of its
// registrations has a member number of its own, from firstStay on, as it has a dispatch.Worker of its own.

const (
	firstStay  = maxNodes
	maxMembers = firstStay + 4
)

// phase is the state of the member's queue on one node. From frozen on, the queue does not change.
type phase byte

const (
	absent phase = iota
	fetching
	serving
	frozen
	merged
	handedOver
)

// version is the member's queue on one node. The sets have one bit for each place in world.tickets.
type version struct {
	phase     phase
	token     uint8
	has, seen uint16
}

func (m *model) moveSession(w world) {
	host, isComplete := m.route[w.stay], true
	for node := range m.nodes {
		m.workOnSession(w, node)
		if node != host && w.nodes[node].session.phase != absent {
			m.fetchQueue(w, node, host)
			isComplete = false
		}
	}
	if w.nodes[host].session.phase == fetching && (isComplete || m.servesEarly) {
		m.step("serve the client on", w, host, func(tx *transaction) { tx.session.phase = serving })
	}
	if int(w.stay)+1 < len(m.route) {
		m.reconnect(w)
	}
}

func (m *model) reconnect(w world) {
	w.stay++
	if w.owner >= firstStay {
		w.owner++
	}
	for node := range m.nodes {
		v := &w.nodes[node].session
		v.phase = min(v.phase, frozen)
		if node == m.route[w.stay] {
			v.phase, v.token = fetching, 0
		}
	}
	m.visit(search.Step{Name: "reconnect to", Of: m.route[w.stay], IsChance: true}, w)
}

func (m *model) fetchQueue(w world, source, host int) {
	theirs := &w.nodes[source].session
	if theirs.phase < frozen && m.without != "tokens" {
		theirs.token = w.stay << jobBits
	}
	h := Handover{From: message.NodeID(source), To: message.NodeID(host), Member: m.findWorker(firstStay).Hash(), Token: uint64(theirs.token)}
	switch theirs.phase {
	case merged:
		m.step("hand over on", w, source, func(tx *transaction) { tx.handOver(h) })
	case handedOver:
		m.step("delete the queue on", w, source, func(tx *transaction) { tx.session = version{} })
	default:
		theirs.phase = merged
		m.step("merge on", w, host, func(tx *transaction) { tx.merge(*theirs, h) })
	}
}

func (tx *transaction) listEntries(set uint16) (entries []entry) {
	for ; set != 0; set &= set - 1 {
		entries = append(entries, tx.w.tickets.at(bits.TrailingZeros16(set)))
	}
	return entries
}

func (tx *transaction) merge(theirs version, h Handover) {
	ours := &tx.session
	done := ours.seen&^ours.has | theirs.seen&^theirs.has
	for _, e := range tx.listEntries(ours.has & done) {
		if tx.m.without != "forgetting outdated versions" {
			tx.index.RecordDeparture(testTopic, e.id())
		}
	}
	for _, e := range tx.listEntries(theirs.has &^ done) {
		if tx.m.without != "claims for merged jobs" {
			tx.index.RecordMerge(testTopic, tx.m.jobs[e.job()], e.id(), h)
		}
	}
	ours.seen |= theirs.seen
	ours.has = ours.seen &^ done
}

func (tx *transaction) handOver(h Handover) {
	tx.session.phase = handedOver
	for _, e := range tx.listEntries(tx.session.has) {
		if tx.m.without != "handing claims over" {
			tx.index.RecordHandover(testTopic, e.id(), h)
		}
		tx.index.RecordDeparture(testTopic, e.id())
	}
}

func (tx *transaction) addToSession(e entry) {
	bit := uint16(1) << len(tx.w.tickets)
	tx.w.tickets = tx.w.tickets.with(e)
	tx.session.has |= bit
	tx.session.seen |= bit
}

func (tx *transaction) takeFromSession(at int) (job int) {
	e := tx.w.tickets.at(at)
	tx.session.has &^= 1 << at
	tx.index.RecordDeparture(testTopic, e.id())
	return e.job()
}

func (m *model) workOnSession(w world, node int) {
	if v := w.nodes[node].session; v.phase == serving && v.has != 0 {
		m.work(w, node, bits.OnesCount16(v.has), func(tx *transaction, at int) int {
			rest := tx.session.has
			for range at {
				rest &= rest - 1
			}
			return tx.takeFromSession(bits.TrailingZeros16(rest))
		})
	}
}

// offerToSession also lets a former owner accept the job, until it has frozen its queue.
func (m *model) offerToSession(w world, from, member int) {
	jobs, host, to := w.nodes[from].outboxes[member], m.route[w.stay], m.route[member-firstStay]
	if jobs == "" {
		return
	}
	if p := w.nodes[to].session.phase; to != host && (p == fetching || p == serving) {
		m.deliverJob(w, from, member, to)
	}
	isMisdirected := false
	recalled := m.transact(w, from, func(tx *transaction) {
		isMisdirected = tx.index.IsMisdirected(testTopic, jobs.at(0).id(), message.NodeID(host))
		tx.updateMembers() // in a real node, the credit limits the dispatches to an outdated member
		tx.emptyOutbox(member)
	})
	if isMisdirected && m.without != "recalling misdirected jobs" {
		m.visit(search.Step{Name: "recall misdirected jobs on", Of: from}, recalled)
	}
	if !isMisdirected || m.without == "recalling misdirected jobs" || m.mayLoseOrder {
		m.deliverJob(w, from, member, host)
	}
}

func TestSearchFindsNoFaultWhenASessionMoves(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	models := []model{
		{jobs: twoJobs, route: []int{1, 0}, servesEarly: true, budget: budget{moves: 1, questions: 1}},
		{jobs: twoJobs, route: []int{1, 2}, servesEarly: true, budget: budget{disconnects: 1}},
		{jobs: twoJobs, route: []int{1, 0, 1}, hasRetries: true, budget: budget{failures: 1}},
		{jobs: twoJobs[:1], route: []int{1, 0, 1, 0}, servesEarly: true, mayLoseOrder: true},
		{jobs: twoJobs[:1], route: []int{1, 0, 1}, servesEarly: true, mayLoseOrder: true, budget: budget{disconnects: 1}},
	}
	if *isDeep {
		models = []model{
			{jobs: twoJobs, route: []int{0, 1}, servesEarly: true, budget: budget{moves: 1, disconnects: 1, questions: 1}},
			{jobs: mixedJobs, route: []int{1, 0}, servesEarly: true, budget: budget{disconnects: 1}},
			{jobs: twoJobs, route: []int{1, 2, 0}, budget: budget{stalls: 1}},
			{jobs: twoJobs, route: []int{1, 2, 1}, hasRetries: true, budget: budget{failures: 1, questions: 1}},
			{jobs: twoJobs, route: []int{0, 1, 0}, servesEarly: true, mayLoseOrder: true, budget: budget{disconnects: 1}},
			{jobs: twoJobs[:1], route: []int{1, 0, 1}, servesEarly: true, mayLoseOrder: true, budget: budget{disconnects: 1, losses: 1}},
		}
	}
	for _, m := range models {
		m.nodes = slices.Max(m.route) + 1
		r := m.run()
		if t.Logf("route %v, %d jobs, %+v: %d states", m.route, len(m.jobs), m.budget, r.States); r.Fault != "" {
			t.Errorf("%s after: %s", r.Fault, r.Trace)
		}
	}
}
