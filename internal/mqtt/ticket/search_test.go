//go:build !race

package ticket

import (
	"flag"
	"math"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/search"
)

// This file searches all executions of a model of one session on three nodes (internal/engine/DESIGN.md). Tickets, sets, Judge and Merge are
// the real ones. The steps around them follow the packages outbox, queue and handover, and each is one durable batch.
//
// The session begins on node 0, and its QoS 2 messages in an outbox on node 2. The model has no split brain and no packet identifiers.
// It assumes that a frame of a broken link does not outlive a restart of its receiver, or a later registration there.

var isDeep = flag.Bool("deep", false, "search larger models, which takes minutes")

const (
	nodes       = 3
	maxMessages = 3
	sender      = 2
)

// The faults.
const (
	lost      = "a message is lost"
	repeated  = "a message is delivered twice"
	overtaken = "a message overtakes an earlier one"
)

// budget has the remaining events of each kind.
type budget struct{ moves, crashes, cuts uint8 }

// store is the queue on one node. The masks have one bit for each message.
type store struct {
	states          [maxMessages]State
	seen            uint8 // index into model.sets
	inDoubt, former uint8 // masks: flagged by the sender, and left from an earlier stay
	token           uint8
	// isOwner is the node's own view, which may be outdated.
	exists, isOwner, isDown bool
}

type stay struct {
	node            uint8
	isSet, isCopied bool
}

// pull is the owner's progress with one source.
type pull struct {
	after, token uint8
	isMerged     bool
}

type phase uint8

const (
	unsent phase = iota
	underway
	accepted
	refused
	failed
	deleted
)

type offer struct {
	phase       phase
	message, to uint8
	follows     uint8 // a message plus 1
	isInDoubt   bool
}

type deletion struct {
	from, to, token uint8
	isSet           bool
}

type world struct {
	budget
	stores [nodes]store
	client [maxMessages]State // Sent while it holds the packet identifier
	fault  uint8              // see FindFault

	owner uint8
	stays [4]stay
	pulls [nodes]pull

	outbox   [maxMessages]offer
	target   uint8
	doubtEnd uint8 // the messages below may have arrived

	// Frames of broken links, which may still arrive.
	lateOffer    offer
	lateDeletion deletion
}

type model struct {
	budget
	messages    int
	hasReplicas bool
	without     string // the rule that is switched off

	tickets []Ticket
	sets    []Set
	indexes map[string]uint8
	visit   func(search.Step, world)
}

func (m model) run() search.Result {
	m.indexes = map[string]uint8{}
	m.intern(nil)
	w := world{budget: m.budget}
	w.stores[0] = store{exists: true, isOwner: true}
	issuers := [...]*Issuer[int]{NewIssuer[int](1), NewIssuer[int](2)}
	for i := range maxMessages {
		if m.tickets = append(m.tickets, issuers[i/2].Issue(0, Time(2*i+2))); i >= m.messages {
			w.outbox[i].phase, w.client[i] = deleted, Done
		}
	}
	return search.Run(&m, w)
}

func (m *model) intern(s Set) uint8 {
	slices.SortFunc(s, func(a, b RunSpans) int { return int(a.Run) - int(b.Run) })
	key := s.AppendBinary(make([]byte, 0, 32))
	i, ok := m.indexes[string(key)]
	if !ok {
		i = uint8(len(m.sets))
		m.indexes[string(key)], m.sets = i, append(m.sets, s)
	}
	return i
}

func (m *model) addSeen(s *store, more Set) {
	for _, r := range m.sets[s.seen] {
		for _, span := range r.Spans {
			more.AddSpan(r.Run, span)
		}
	}
	s.seen = m.intern(more)
}

func (m *model) step(name string, of int, w world) { m.visit(search.Step{Name: name, Of: of}, w) }
func (m *model) chance(name string, of int, w world) {
	m.visit(search.Step{Name: name, Of: of, IsChance: true}, w)
}

func (m *model) FindFault(w world) string {
	for i, got := range w.client {
		isKept := got != Unseen || w.outbox[i].phase != deleted
		for n, s := range w.stores {
			isKept = isKept || s.states[i] != Unseen && (n == int(w.owner) || w.findStay(n) >= 0)
		}
		if !isKept {
			return lost
		}
	}
	return [...]string{"", repeated, overtaken}[w.fault]
}

func (*model) IsSettled(w world) bool {
	return w.client == [...]State{Done, Done, Done} && !w.stays[0].isSet && w.countOffers(deleted) == maxMessages &&
		!slices.ContainsFunc(w.stores[:], func(s store) bool { return s.states != [maxMessages]State{} })
}

func (m *model) Next(w world, visit func(search.Step, world)) {
	m.visit = visit
	for n := range nodes {
		m.moveSession(w, n)
		m.crashOrReturn(w, n)
		if n != int(w.owner) && w.findStay(n) >= 0 && !w.stores[w.owner].isDown {
			m.mergePage(w, n)
			m.deleteSource(w, n)
		}
	}
	for i := range m.messages {
		m.advanceOffer(w, i)
	}
	m.sendOffer(w)
	m.offerFromStandIn(w)
	m.cutOffers(w)
	m.receiveLateFrames(w)
	m.serveClient(w)
}

func (w *world) findStay(node int) int {
	return slices.IndexFunc(w.stays[:], func(s stay) bool { return s.isSet && int(s.node) == node })
}

func (w *world) removeStays(node int) {
	_ = slices.DeleteFunc(w.stays[:], func(s stay) bool { return int(s.node) == node })
	w.pulls[node] = pull{}
}

func (w *world) isIncomplete() bool {
	return slices.ContainsFunc(w.stays[:], func(s stay) bool { return s.isSet && s.node != w.owner && !s.isCopied && !w.pulls[s.node].isMerged })
}

func (w *world) completeIfMerged() {
	if !w.isIncomplete() {
		w.removeStays(int(w.owner))
		w.stores[w.owner].former = 0
	}
}

// reopen gives a queue a new token, and marks its entries if the node is a source itself.
func (w *world) reopen(node int) {
	s := &w.stores[node]
	s.token, s.former, s.isOwner = 0, 0, s.exists // after a restart, the node may have old metadata
	for i, state := range s.states {
		if state != Unseen && node == int(w.owner) && w.findStay(node) >= 0 {
			s.former |= 1 << i
		}
	}
	if node == int(w.owner) {
		w.pulls = [nodes]pull{}
	}
	if int(w.lateOffer.to) == node {
		w.lateOffer = offer{}
	}
}

func (m *model) moveSession(w world, to int) {
	if w.moves == 0 || to == int(w.owner) || w.stores[to].isDown {
		return
	}
	w.moves--
	w.stays[slices.Index(w.stays[:], stay{})] = stay{node: w.owner, isSet: true}
	w.stores[w.owner].former = 0
	w.owner, w.stores[to].exists = uint8(to), true
	w.reopen(to)
	m.chance("move to", to, w)
}

func (m *model) crashOrReturn(w world, n int) {
	s := &w.stores[n]
	if s.isDown = !s.isDown; !s.isDown {
		m.step("return", n, w)
		return
	}
	if w.crashes == 0 {
		return
	}
	w.crashes--
	if n == sender || n == int(w.target) {
		w.failOffers()
	}
	if w.reopen(n); n == sender {
		w.doubtEnd = maxMessages
	}
	m.chance("crash", n, w)
}

func (w *world) countOffers(phases ...phase) (n int) {
	for _, o := range w.outbox {
		if slices.Contains(phases, o.phase) {
			n++
		}
	}
	return n
}

// failOffers ends the open offers with an unknown outcome.
func (w *world) failOffers() {
	for i, o := range w.outbox {
		if o.phase < underway || o.phase > refused {
			continue
		}
		if o.phase == underway {
			w.lateOffer = o
		}
		w.outbox[i], w.doubtEnd = offer{phase: failed}, max(w.doubtEnd, uint8(i+1))
	}
}

func (m *model) cutOffers(w world) {
	if w.cuts > 0 && w.countOffers(underway, accepted, refused) > 0 {
		w.cuts--
		w.failOffers()
		m.chance("cut the link to", int(w.target), w)
	}
}

func (m *model) sendOffer(w world) {
	if w.stores[sender].isDown {
		return
	}
	if w.countOffers(underway, accepted, refused) == 0 {
		for i := range w.outbox {
			if w.outbox[i].phase == failed {
				w.outbox[i].phase = unsent
			}
		}
		if located := w; w.target != w.owner && w.countOffers(unsent) > 0 {
			located.target = w.owner
			m.step("locate", int(w.owner), located)
		}
	}
	i := slices.IndexFunc(w.outbox[:], func(o offer) bool { return o.phase == unsent })
	if i < 0 || w.countOffers(failed) > 0 || w.stores[w.target].isDown {
		return
	}
	o := offer{phase: underway, message: uint8(i), to: w.target, isInDoubt: i < int(w.doubtEnd)}
	for k := range i {
		if w.outbox[k].phase != deleted && m.without != "Follows" {
			o.follows = uint8(k + 1)
		}
	}
	w.outbox[i] = o
	m.step("offer", i, w)
}

// advanceOffer lets an offer or its answer arrive, in any order.
func (m *model) advanceOffer(w world, i int) {
	switch o := &w.outbox[i]; o.phase {
	case underway:
		*o = offer{phase: m.receiveOffer(&w, *o), to: o.to}
		m.step("receive", i, w)
	case refused:
		*o = offer{phase: failed}
		m.step("refusal of", i, w)
	case accepted:
		if *o = (offer{phase: deleted}); w.countOffers(deleted) == maxMessages {
			w.target, w.doubtEnd = 0, 0
		}
		m.step("answer to", i, w)
	}
}

func (m *model) receiveOffer(w *world, o offer) phase {
	s, t := &w.stores[o.to], m.tickets[o.message]
	var follows ID
	if o.follows > 0 {
		follows = m.tickets[o.follows-1].ID
	}
	switch verdict := m.sets[s.seen].Judge(t.ID, follows); {
	case s.isDown || !s.isOwner || verdict == Early:
		return refused
	case verdict == New:
		var one Set
		one.Add(t)
		m.addSeen(s, one)
		s.setEntry(int(o.message), Waiting, o.isInDoubt && m.without != "doubtful offers")
	}
	return accepted
}

func (s *store) setEntry(i int, state State, isInDoubt bool) {
	s.states[i], s.inDoubt = state%Done, s.inDoubt&^(1<<i)
	if state == Done {
		s.former &^= 1 << i
	} else if isInDoubt {
		s.inDoubt |= 1 << i
	}
}

// offerFromStandIn offers the first entries in the sender's replica, which stays unchanged.
func (m *model) offerFromStandIn(w world) {
	for i, o := range w.outbox {
		if m.hasReplicas && w.stores[sender].isDown && o.phase != deleted {
			m.receiveOffer(&w, offer{message: uint8(i), to: w.owner, isInDoubt: true})
			m.step("stand-in offers up to", i, w)
		}
	}
}

func (m *model) receiveLateFrames(w world) {
	if next := w; w.lateOffer.phase == underway {
		m.receiveOffer(&next, w.lateOffer)
		m.chance("late offer", int(w.lateOffer.message), next)
	}
	if d := w.lateDeletion; d.isSet && m.deleteQueue(&w, d) {
		m.chance("late deletion on", int(d.to), w)
	}
}

// readVersion returns the entries of a queue within a span, and their messages.
func (m *model) readVersion(s store, span Span) (v Version, messages []int) {
	v.Seen = m.sets[s.seen].Within(span)
	for i, state := range s.states {
		if state != Unseen && (Spans{span}).Has(m.tickets[i].Time) {
			v.Entries, messages = append(v.Entries, Entry{m.tickets[i].ID, state}), append(messages, i)
		}
	}
	return v, messages
}

// mergePage merges a page with one entry, from a source or from its replica.
func (m *model) mergePage(w world, n int) {
	source, p := &w.stores[n], &w.pulls[n]
	needsReplica := m.hasReplicas && slices.Contains(w.stays[:], stay{node: uint8(n), isSet: true})
	if p.isMerged || source.isDown && !needsReplica {
		return
	}
	token := uint8(math.MaxUint8) // of the stand-in
	if !source.isDown {
		for source.isOwner = false; source.exists && source.token == 0; token-- {
			if token != math.MaxUint8 && token != p.token && token != w.lateDeletion.token {
				source.token = token
			}
		}
		token = source.token
	}
	if p.token != 0 && p.token != token && m.without != "token" {
		*p = pull{}
		m.step("begin again with", n, w)
		return
	}
	span := Span{Time(p.after), max(Time(p.after), m.sets[source.seen].Latest())}
	rest, _ := m.readVersion(*source, span)
	if p.isMerged = len(rest.Entries) <= 1; !p.isMerged {
		span.Until = rest.Entries[0].ID.Time
	}
	m.mergeSpan(&w, n, span)
	if p.after, p.token = uint8(span.Until), token; p.isMerged {
		p.after = 0
		for i := range w.stays {
			if s := &w.stays[i]; source.isDown && s.isSet && int(s.node) == n {
				s.isCopied, *p = true, pull{}
			}
		}
		w.completeIfMerged()
	}
	m.step("merge a page of", n, w)
}

func (m *model) mergeSpan(w *world, n int, span Span) {
	own, source := &w.stores[w.owner], w.stores[n]
	hasLaterSource := m.without != "doubtful pages" && slices.ContainsFunc(w.stays[w.findStay(n):], func(s stay) bool {
		return s.isSet && int(s.node) != n && s.node != w.owner && !s.isCopied
	})
	ours, ourMessages := m.readVersion(*own, span)
	theirs, theirMessages := m.readVersion(source, span)
	for _, pair := range Merge(ours, theirs) {
		switch {
		case pair.Theirs <= pair.Ours:
		case pair.TheirIndex < 0:
			own.setEntry(ourMessages[pair.OurIndex], Done, false)
		default:
			i := theirMessages[pair.TheirIndex]
			own.setEntry(i, pair.Theirs, hasLaterSource || source.inDoubt>>i&1 == 1)
		}
	}
	m.addSeen(own, theirs.Seen)
}

func (m *model) deleteSource(w world, n int) {
	d := deletion{w.owner, uint8(n), w.pulls[n].token, true}
	if !w.pulls[n].isMerged {
		return
	}
	w.pulls[n] = pull{}
	if cut := w; w.cuts > 0 {
		cut.cuts, cut.lateDeletion = w.cuts-1, d
		m.chance("delay the deletion on", n, cut)
	}
	if m.deleteQueue(&w, d) {
		w.removeStays(n)
	}
	m.step("ask for the deletion on", n, w)
}

func (m *model) deleteQueue(w *world, d deletion) bool {
	s := &w.stores[d.to]
	if s.isDown || d.from != w.owner || s.exists && (d.token == 0 || d.token != s.token) && m.without != "token" {
		return false
	}
	*s = store{}
	return true
}

// serveClient advances the first entry that is not doubtful. The client may have stopped waiting for the sources at any time, so
// the order is checked only when none is left.
func (m *model) serveClient(w world) {
	s := &w.stores[w.owner]
	doubtful := s.inDoubt
	if m.without != "doubtful earlier stay" {
		doubtful |= s.former
	}
	for i, state := range s.states {
		if s.isDown || state == Unseen || state != Received && doubtful>>i&1 == 1 && w.isIncomplete() {
			continue
		}
		switch {
		case state == Waiting && w.client[i] != Unseen, state == Sent && w.client[i] == Done:
			w.fault = 1
		case state == Waiting && !w.stays[0].isSet && slices.Contains(w.client[:i], Unseen):
			w.fault = 2
		}
		if w.client[i] = Sent; state == Received {
			w.client[i] = Done
		}
		s.setEntry(i, state+1, s.inDoubt>>i&1 == 1)
		m.step([...]string{Waiting: "PUBLISH", Sent: "PUBREC", Received: "PUBCOMP"}[state], i, w)
		return
	}
}

func TestSearchFindsNoFault(t *testing.T) {
	models := []model{
		{messages: 3, budget: budget{moves: 1}},
		{messages: 2, budget: budget{moves: 2}},
		{messages: 2, budget: budget{moves: 1, cuts: 1}},
		{messages: 2, budget: budget{moves: 1, crashes: 1}, hasReplicas: true},
		{messages: 1, budget: budget{moves: 2, crashes: 1}, hasReplicas: true},
	}
	if *isDeep {
		models = []model{
			{messages: 3, budget: budget{moves: 1, cuts: 1}},
			{messages: 2, budget: budget{moves: 2, crashes: 1}, hasReplicas: true},
			{messages: 2, budget: budget{moves: 1, crashes: 1, cuts: 1}, hasReplicas: true},
			{messages: 1, budget: budget{moves: 2, crashes: 1, cuts: 1}, hasReplicas: true},
			{messages: 1, budget: budget{moves: 3, crashes: 1}, hasReplicas: true},
		}
	}
	for _, m := range models {
		r := m.run()
		if t.Logf("%d messages, %+v: %d states", m.messages, m.budget, r.States); r.Fault != "" {
			t.Errorf("%s after: %s", r.Fault, r.Trace)
		}
	}
}

func TestSearchNeedsEachRule(t *testing.T) {
	for _, c := range []struct {
		model
		want string
	}{
		{model{without: "token", messages: 1, budget: budget{moves: 1, crashes: 1}}, lost},
		{model{without: "Follows", messages: 2}, overtaken},
		{model{without: "doubtful offers", messages: 1, budget: budget{moves: 1, cuts: 1}}, repeated},
		{model{without: "doubtful pages", messages: 1, budget: budget{moves: 2}}, repeated},
		{model{without: "doubtful earlier stay", messages: 1, budget: budget{moves: 2}}, repeated},
	} {
		r := c.run()
		if t.Logf("without %s: %+v", c.without, r); r.Fault != c.want {
			t.Errorf("without %s: got %q, want %q", c.without, r.Fault, c.want)
		}
	}
}
