//go:build !race

package dispatch

import (
	"flag"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// This file searches all executions of a model of one group on three nodes (../../DESIGN.md). Pools, accounts and ticket sets are
// the real ones. The steps around them follow the packages group, outbox and replica. The model has no split brain.
//
// Node 0 has accepted the QoS 2 jobs, and node 1 holds its replica. Nodes 1 and 2 each have a durable member. The credits for the
// partition of node 0 travel as frames; those for node 1 arrive at once.

var isDeep = flag.Bool("deep", false, "search larger models, which takes minutes")

const (
	maxJobs = 3
	origin  = 0
	holder  = 1
)

// The faults.
const (
	lost    = "a job is lost"
	doubled = "a job exists twice"
	hoarded = "a member holds more than its window"
)

// A job has at most one attempt of each kind. The number of an attempt is job*kinds + kind.
const (
	fromSegment = iota
	fromReplica
	afterReturn
	kinds
)

func ticketOf(attempt int) ticket.Ticket {
	job := ticket.Time(attempt / kinds)
	return ticket.Ticket{ID: ticket.ID{Run: ticket.Run(attempt%kinds + 1), Time: job + 1}, Previous: job}
}

// credit is a Credit in four bytes.
type credit struct {
	isSet           bool
	room, run, time uint8
}

// call is an operation on a pool or on a member's node.
type call struct {
	verb         verb
	who, attempt int // a member for a pool, and a partition for a member
	credit       credit
}

type verb byte

const (
	dispatch verb = iota
	recordCredit
	forgetUnderway
	setOnline
	ask
	receive
	complete
	giveBack
	restart
)

type outcome struct {
	next    uint16
	ok      bool
	member  int
	credits [2]credit
}

// machine numbers the states of a real object. It repeats the calls that led to a state, instead of copying the object.
type machine struct {
	create    func() object
	histories [][]call
	numbers   map[string]uint16
	outcomes  []map[call]outcome
}

type object interface {
	apply(call) outcome
	describe() string
}

func newMachine(create func() object) *machine {
	return &machine{create, [][]call{nil}, map[string]uint16{create().describe(): 0}, []map[call]outcome{{}}}
}

func (m *machine) apply(state *uint16, c call) outcome {
	o, ok := m.outcomes[*state][c]
	if !ok {
		x, history := m.create(), append(slices.Clip(m.histories[*state]), c)
		for _, c := range history {
			o = x.apply(c)
		}
		if o.next, ok = m.numbers[x.describe()]; !ok {
			o.next = uint16(len(m.histories))
			m.numbers[x.describe()], m.histories, m.outcomes = o.next, append(m.histories, history), append(m.outcomes, map[call]outcome{})
		}
		m.outcomes[*state][c] = o
	}
	*state = o.next
	return o
}

type realPool struct{ Pool }

func (p *realPool) apply(c call) (o outcome) {
	switch b := p.Find(strconv.Itoa(c.who)); c.verb {
	case setOnline: // who is the first online member
		p.Replace([]Member{{ClientID: "0", Node: 1, IsOnline: c.who == 0}, {ClientID: "1", Node: 2, IsOnline: true}})
	case dispatch:
		if b = p.Choose(Request{Policy: Random}); b != nil {
			p.RecordDispatch(b, ticketOf(c.attempt).ID)
			o.ok, o.member = true, int(b.Node-1)
		}
	case recordCredit:
		p.RecordCredit(b, 1, Credit{Room: int(c.credit.room), Last: ticket.ID{Run: ticket.Run(c.credit.run), Time: ticket.Time(c.credit.time)}})
	case ask, forgetUnderway:
		if o.ok = b.IsOnline && !b.HasRoom(); o.ok && c.verb == forgetUnderway {
			b.ForgetUnderway()
		}
	}
	return o
}

func (p *realPool) describe() (s string) {
	for _, id := range []string{"0", "1"} {
		if b := p.Find(id); b != nil {
			s += fmt.Sprintln(b.IsOnline, b.Room, b.underway.All(), b.turn == 0, b.turn > p.Find("0").turn)
		}
	}
	return s
}

type realMember struct {
	Account
	seen  ticket.Set
	limit int
}

func (m *realMember) apply(c call) (o outcome) {
	const now = 2 * activeTime
	switch t := ticketOf(c.attempt); c.verb {
	case ask:
		m.RecordQuestion(message.NodeID(c.who))
	case receive:
		isNew := m.Open(t.ID, Job{Dispatcher: message.NodeID(c.who), Since: now})
		if o.ok = m.seen.Judge(t.ID, ticket.ID{}) == ticket.New; o.ok {
			m.seen.Add(t)
		} else if isNew {
			m.Close(t.ID)
		}
	case complete, giveBack:
		m.Close(t.ID)
	case restart:
		m.Account = Account{}
	}
	m.Divide(Limits{Jobs: m.limit, Fixed: m.limit}, now, func(to message.NodeID, g Credit) {
		o.credits[to] = credit{true, uint8(g.Room), uint8(g.Last.Run), uint8(g.Last.Time)}
	})
	return o
}

// describe leaves out the window, which is fixed, and the measurements for it.
func (m *realMember) describe() string {
	for i := range m.dispatchers {
		m.dispatchers[i].supply = supply{}
	}
	slices.SortFunc(m.dispatchers, func(a, b dispatcher) int { return int(a.node) - int(b.node) })
	slices.SortFunc(m.seen, func(a, b ticket.RunSpans) int { return int(a.Run) - int(b.Run) })
	return fmt.Sprint(maps.Collect(m.Jobs()), m.dispatchers, m.seen)
}

// budget has the remaining events of each kind: crashes of node 0, restarts of another node, lost or reordered frames, and
// disconnects of the member on node 1.
type budget struct{ crashes, restarts, mishaps, leaves uint8 }

// An attempt has these flags.
const (
	toSecond = 1 << iota // its member is on node 2
	inTail               // the replica lacks its batch
	inOutbox
	hasArrived
	inQueue
)

type world struct {
	budget
	pools, members [2]uint16    // states of machines
	credits        [2][2]credit // on their way from each member to node 0, oldest first
	attempts       [maxJobs * kinds]uint8
	completed      [maxJobs]uint8

	// These have one bit for each job.
	segment, replica, adopted, taken, returned uint8

	isDown, isFenced, isHeld bool
	firstOnline              uint8
}

type model struct {
	budget
	jobs, window int
	without      string // the rule that is switched off

	pools   [2]*machine
	members *machine
	visit   func(search.Step, world)
}

func (m model) run() search.Result {
	m.members = newMachine(func() object { return &realMember{limit: m.window} })
	w := world{budget: m.budget, segment: 1<<m.jobs - 1, replica: 1<<m.jobs - 1}
	for p := range m.pools {
		m.pools[p] = newMachine(func() object { return &realPool{Pool{Self: message.NodeID(p)}} })
	}
	m.openPool(&w, origin)
	return search.Run(&m, w)
}

func (m *model) step(name string, of int, w world) { m.visit(search.Step{Name: name, Of: of}, w) }
func (m *model) chance(name string, of int, w world) {
	m.visit(search.Step{Name: name, Of: of, IsChance: true}, w)
}

func (w *world) countUnfinished(member int) (n int) {
	for _, l := range w.attempts {
		if l&inQueue != 0 && int(l&toSecond) == member {
			n++
		}
	}
	return n
}

// FindFault checks that accepted = waiting + dispatched + completed, for each job and in the replicated state.
func (m *model) FindFault(w world) string {
	for job := range m.jobs {
		n := (w.replica&^w.taken)>>job&1 + w.returned>>job&1 + w.completed[job]
		for _, l := range w.attempts[job*kinds:][:kinds] {
			if l&inQueue != 0 || l&(inOutbox|hasArrived) == inOutbox {
				n++
			}
		}
		if n != 1 {
			return [...]string{lost, doubled}[min(n, 1)]
		}
	}
	if m.budget == (budget{}) && max(w.countUnfinished(0), w.countUnfinished(1)) > m.window {
		return hoarded
	}
	return ""
}

// IsSettled: no job waits while a member has room. Neither a member's progress nor the return of node 0 may be needed for that.
func (m *model) IsSettled(w world) bool {
	if slices.ContainsFunc(w.attempts[:], func(l uint8) bool { return l&(inOutbox|hasArrived) == inOutbox }) {
		return false
	}
	return w.replica&^w.taken|w.returned == 0 || w.countUnfinished(int(w.firstOnline)) >= m.window && w.countUnfinished(1) >= m.window
}

func (m *model) Next(w world, visit func(search.Step, world)) {
	m.visit = visit
	for i := range 2 {
		m.dispatchJob(w, i)
		m.receiveCredit(w, i)
		m.restartMember(w, i)
		m.tick(w, origin, i)
		m.tick(w, holder, i)
	}
	for attempt, l := range w.attempts {
		if l&inOutbox != 0 {
			m.offerJob(w, attempt)
		}
		if l&inQueue != 0 {
			m.finishJob(w, attempt)
		}
	}
	if w.isDown {
		m.takeOver(w)
		m.returnOrigin(w)
	} else {
		m.replicate(w)
		m.askForTaken(w)
		m.crashOrigin(w)
	}
	if w.leaves > 0 {
		w.leaves, w.firstOnline = 0, 1
		m.openPool(&w, holder)
		m.chance("disconnect member", 0, w)
	}
}

func (m *model) openPool(w *world, p int) {
	m.pools[p].apply(&w.pools[p], call{verb: setOnline, who: int(w.firstOnline)})
	for member := int(w.firstOnline); member < 2; member++ {
		m.callMember(w, member, call{verb: ask, who: p})
	}
}

// callMember sends the credits that a call causes. A third one on its way replaces the oldest.
func (m *model) callMember(w *world, member int, c call) bool {
	o := m.members.apply(&w.members[member], c)
	if g := o.credits[holder]; g.isSet && w.pools[holder] != 0 {
		m.pools[holder].apply(&w.pools[holder], call{verb: recordCredit, who: member, credit: g})
	}
	switch g, link := o.credits[origin], &w.credits[member]; {
	case !g.isSet || w.pools[origin] == 0:
	case !link[0].isSet:
		link[0] = g
	case !link[1].isSet:
		link[1] = g
	default:
		*link = [2]credit{link[1], g}
	}
	return o.ok
}

func (m *model) receiveCredit(w world, member int) {
	link := w.credits[member]
	if !link[0].isSet {
		return
	}
	w.credits[member] = [2]credit{link[1]}
	if mishap := w; w.mishaps > 0 {
		mishap.mishaps--
		m.chance("lose a credit of", member, mishap)
		if mishap.credits[member][1] = link[0]; link[1].isSet {
			m.chance("reorder the credits of", member, mishap)
		}
	}
	m.pools[origin].apply(&w.pools[origin], call{verb: recordCredit, who: member, credit: link[0]})
	m.step("credit of", member, w)
}

// tick repeats a question. It is not needed before the first failure, and so does not happen.
func (m *model) tick(w world, p, member int) {
	if w.pools[p] == 0 || w.budget == m.budget || p == origin && w.credits[member][0].isSet || m.without == "repeating questions" {
		return
	}
	c := call{verb: forgetUnderway, who: member}
	for attempt, l := range w.attempts {
		if l&(inTail|inOutbox) != 0 && int(l&toSecond) == member && min(attempt%kinds, holder) == p {
			c.verb = ask
		}
	}
	if m.pools[p].apply(&w.pools[p], c).ok {
		m.callMember(&w, member, call{verb: ask, who: p})
		m.step("ask again for the room of", member, w)
	}
}

func (m *model) dispatchJob(w world, p int) {
	segment, kind, flag := &w.segment, fromSegment, uint8(inTail)
	switch {
	case p == origin && (w.isDown || w.isHeld):
		return
	case p == holder && w.returned != 0:
		segment, kind, flag = &w.returned, afterReturn, inOutbox
	case p == holder:
		segment, kind, flag = &w.adopted, fromReplica, inOutbox
	}
	job := bits.TrailingZeros8(*segment)
	if *segment == 0 {
		return
	}
	o := m.pools[p].apply(&w.pools[p], call{verb: dispatch, attempt: job*kinds + kind})
	if !o.ok {
		return
	}
	*segment &^= 1 << job
	if w.attempts[job*kinds+kind] = flag | uint8(o.member); kind == fromReplica {
		w.taken |= 1 << job
	}
	if w.segment == 0 { // the pool has no further effect
		w.pools[origin], w.credits = 0, [2][2]credit{}
	}
	m.step([...]string{"dispatch", "dispatch from the replica", "dispatch again"}[kind], job, w)
}

func (m *model) offerJob(w world, attempt int) {
	l, from := &w.attempts[attempt], min(attempt%kinds, holder)
	isFromStandIn := from == origin && w.isDown
	if isFromStandIn {
		if from = holder; !w.isFenced {
			return
		}
	}
	if m.callMember(&w, int(*l&toSecond), call{verb: receive, who: from, attempt: attempt}) {
		*l |= hasArrived | inQueue
	}
	if isFromStandIn {
		m.step("stand-in offers", attempt/kinds, w)
		return
	}
	if mishap := w; w.mishaps > 0 {
		mishap.mishaps--
		m.chance("offer without an answer", attempt/kinds, mishap)
	}
	*l &^= inOutbox
	m.step("offer", attempt/kinds, w)
}

func (m *model) finishJob(w world, attempt int) {
	member, job := int(w.attempts[attempt]&toSecond), attempt/kinds
	if w.attempts[attempt] &^= inQueue; member < int(w.firstOnline) {
		w.returned |= 1 << job
		m.callMember(&w, member, call{verb: giveBack, attempt: attempt})
		m.step("give back", job, w)
		return
	}
	w.completed[job]++
	m.callMember(&w, member, call{verb: complete, attempt: attempt})
	m.chance("complete", job, w)
}

func (m *model) replicate(w world) {
	w.replica = w.segment
	for i, l := range w.attempts {
		if l&inTail != 0 {
			w.attempts[i] ^= inTail | inOutbox
		}
	}
	m.step("replicate", origin, w)
}

func (m *model) crashOrigin(w world) {
	if w.crashes > 0 {
		w.crashes--
		w.isDown, w.isHeld, w.pools[origin], w.credits = true, false, 0, [2][2]credit{}
		m.chance("crash", origin, w)
	}
}

func (m *model) takeOver(w world) {
	if left := w.replica &^ w.taken; !w.isFenced || w.adopted != left {
		w.isFenced, w.adopted = true, left
		m.openPool(&w, holder)
		m.step("take over from", origin, w)
	}
}

func (m *model) returnOrigin(w world) {
	if w.isFenced && m.without != "dropping the tail" {
		w.segment = w.replica
		for i, l := range w.attempts {
			if l&inTail != 0 {
				w.attempts[i] = 0
			}
		}
	}
	w.isDown, w.isFenced, w.isHeld = false, false, true
	m.chance("return", origin, w)
}

func (m *model) askForTaken(w world) {
	if !w.isHeld {
		return
	}
	if w.isHeld, w.adopted = false, 0; m.without != "asking for taken jobs" {
		w.segment &^= w.taken
	}
	if w.segment != 0 {
		m.openPool(&w, origin)
	}
	m.step("release the jobs of", origin, w)
}

// restartMember makes a node forget its account and its stand-in.
func (m *model) restartMember(w world, member int) {
	if w.restarts == 0 {
		return
	}
	w.restarts--
	m.callMember(&w, member, call{verb: restart})
	if member == 0 && w.pools[holder] != 0 {
		w.pools[holder], w.adopted = 0, 0
		m.openPool(&w, holder)
	}
	m.chance("restart the node of", member, w)
}

func TestSearchFindsNoFault(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	models := []model{
		{jobs: 3, window: 1},
		{jobs: 3, window: 2, budget: budget{mishaps: 1}},
		{jobs: 3, window: 1, budget: budget{crashes: 1}},
		{jobs: 2, window: 1, budget: budget{crashes: 2, mishaps: 1}},
		{jobs: 2, window: 1, budget: budget{crashes: 1, restarts: 1, leaves: 1}},
	}
	if *isDeep {
		models = []model{{jobs: 3, window: 2, budget: budget{crashes: 1, mishaps: 1}}, {jobs: 2, window: 2, budget: budget{2, 1, 1, 1}}}
	}
	for _, m := range models {
		r := m.run()
		if t.Logf("%d jobs, window %d, %+v: %d states", m.jobs, m.window, m.budget, r.States); r.Fault != "" {
			t.Errorf("%s after: %s", r.Fault, r.Trace)
		}
	}
}

func TestSearchNeedsEachRule(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	for rule, want := range map[string]string{"dropping the tail": doubled, "asking for taken jobs": doubled, "repeating questions": search.NoProgress} {
		r := model{without: rule, jobs: 2, window: 1, budget: budget{crashes: 1, mishaps: 1}}.run()
		if t.Logf("without %s: %+v", rule, r); r.Fault != want {
			t.Errorf("without %s: got %q, want %q", rule, r.Fault, want)
		}
	}
}
