//go:build !race

package order

import (
	"flag"
	"slices"
	"strconv"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// This file searches all executions of a model of one topic. Each step loads a node's state into a real Index, and saves it again.
//
// Each node has one member, which works on its jobs in order and has unlimited credit. The topic moves between the members, and each
// node learns of that in its own time. Jobs keep their order on a link, and so do notes, but one kind overtakes the other. No node fails;
// the search in package dispatch covers that.

var isDeep = flag.Bool("deep", false, "search larger models")

const (
	maxNodes = 3
	maxJobs  = 3
)

// The faults.
const (
	overtaken = "a job is done before an older one"
	endless   = "a job is dispatched without end"
)

// entry is one dispatch of a job. The low bits have the number of the job, and the others that of the attempt, which starts at 1.
type entry byte

const jobBits = 2

func (e entry) job() int { return int(e % (1 << jobBits)) }
func (e entry) id() ticket.ID {
	return ticket.ID{Run: ticket.Run(e.job()), Time: ticket.Time(e >> jobBits)}
}

// list has one entry in each byte.
type list string

func (l list) with(e entry) list { return l + list([]byte{byte(e)}) }
func (l list) at(i int) entry    { return entry(l[i]) }

// savedDispatch is a Dispatch without its sender. It is zero for none.
type savedDispatch struct{ run, attempt, member, to uint8 }

type savedClaim struct {
	state     state
	latest    savedDispatch
	claimants [maxNodes]savedDispatch
}

type savedNode struct {
	owner    uint8 // the member that has the topic, as this node sees it
	waiting  [maxJobs]testSegment
	claims   [maxJobs]savedClaim
	queue    list
	session  version
	outboxes [maxMembers]list
}

// budget has the remaining events of each kind: moves of the topic, members that return all their jobs, members that return only
// their last job, failed attempts, outboxes that give their jobs back, lost notes, and questions that cross other frames.
type budget struct{ moves, disconnects, stalls, failures, recalls, losses, questions uint8 }

type world struct {
	budget
	nodes    [maxNodes]savedNode
	owner    uint8
	accepted uint8
	stay     uint8 // the place in model.route
	tickets  list  // all entries that the moving member has been given
	attempts [maxJobs]uint8
	isDone   [maxJobs]bool
	notes    string // by link, and then by age; see noteSize
	fault    string
}

// noteSize is the length of a saved note: sender, receiver, whether it is a question, member, job, attempt and time.
const noteSize = 7

type model struct {
	budget
	nodes      int
	jobs       []Job // in the order in which they are accepted
	hasRetries bool
	without    string // the rule that is switched off

	// route has the nodes of the moving member, if there is one.
	route []int
	// servesEarly: its client need not wait for the handover, as after remote_enqueue_timeout. It may then get a job twice.
	servesEarly bool
	// mayLoseOrder: only progress is checked, and an offer may follow the session, as it does when it is in doubt.
	mayLoseOrder bool

	pools [maxMembers]*dispatch.Pool // for each owner
	visit func(search.Step, world)
}

func (m model) run() search.Result {
	for i := range maxNodes {
		m.pools[i] = newPool(dispatch.Member{ClientID: strconv.Itoa(i), Node: message.NodeID(i)})
	}
	w := world{budget: m.budget, owner: 1}
	for i, node := range m.route {
		m.pools[firstStay+i] = newPool(dispatch.Member{ClientID: "moving", Node: message.NodeID(node)})
	}
	if m.route != nil {
		w.owner, w.nodes[m.route[0]].session.phase = firstStay, serving
	}
	for i := range w.nodes {
		w.nodes[i].owner = w.owner
	}
	return search.Run(&m, w)
}

func (m *model) findWorker(member int) *dispatch.Worker {
	return m.pools[member].FindByTopic(testTopic, nil)
}

func (m *model) findMember(hash uint64) (member uint8) {
	for m.findWorker(int(member)).Hash() != hash {
		member++
	}
	return member
}

func (m *model) describeDispatch(e entry, from, member, to int) Dispatch {
	return m.loadDispatch(savedDispatch{uint8(e.job()), uint8(e >> jobBits), uint8(member), uint8(to)}, from)
}

func (m *model) loadDispatch(d savedDispatch, from int) Dispatch {
	w, id := m.findWorker(int(d.member)), ticket.ID{Run: ticket.Run(d.run), Time: ticket.Time(d.attempt)}
	return Dispatch{ID: id, From: message.NodeID(from), To: message.NodeID(d.to), Member: w.Hash(), Worker: w}
}

func (m *model) saveDispatch(d Dispatch) savedDispatch {
	member := m.findMember(d.Member)
	for d.Worker != nil && d.Worker != m.findWorker(int(member)) {
		member++
	}
	return savedDispatch{uint8(d.ID.Run), uint8(d.ID.Time), member, uint8(d.To)}
}

// transaction is one step of a node.
type transaction struct {
	*savedNode
	m     *model
	w     *world
	self  int
	index Index[testSegment]
}

// transact runs fn on a node, followed by the steps of partition.advance.
func (m *model) transact(w world, self int, fn func(*transaction)) world {
	tx := transaction{savedNode: &w.nodes[self], m: m, w: &w, self: self}
	tx.load()
	fn(&tx)
	tx.advance()
	tx.save()
	return w
}

func (tx *transaction) load() {
	for job, id := range tx.m.jobs {
		if s := tx.waiting[job]; s != noSegment {
			tx.index.Add(testTopic, tx.locate(job))
		}
		saved := tx.claims[job]
		if saved.latest.attempt == 0 {
			continue
		}
		c := tx.index.openClaim(testTopic, id)
		c.state, c.latest = saved.state, tx.m.loadDispatch(saved.latest, tx.self)
		for from, d := range saved.claimants {
			if d.attempt > 0 {
				c.claimants = append(c.claimants, tx.m.loadDispatch(d, from))
			}
		}
	}
	tx.index.Review(tx.describeGroup(), 1) // so that a step which forgets to mark the topic as changed gets stuck
}

func (tx *transaction) save() {
	tx.claims = [maxJobs]savedClaim{}
	for _, c := range tx.index.listClaims(testTopic) {
		saved := savedClaim{state: c.state, latest: tx.m.saveDispatch(c.latest)}
		for _, d := range c.claimants {
			saved.claimants[d.From] = tx.m.saveDispatch(d)
		}
		tx.claims[slices.Index(tx.m.jobs, c.job)] = saved
	}
}

func (tx *transaction) describeGroup() Group {
	return Group{Pool: tx.m.pools[tx.owner], HasRetries: tx.m.hasRetries && tx.m.without != "one job at a time"}
}

func (tx *transaction) locate(job int) Ref[testSegment] {
	return Ref[testSegment]{Job: tx.m.jobs[job], Segment: tx.waiting[job], Seq: uint64(job)}
}

func (tx *transaction) add(job int, s testSegment) {
	if tx.waiting[job] != noSegment { // two versions of a queue have returned it
		return
	}
	tx.waiting[job] = s
	tx.index.Add(testTopic, tx.locate(job))
}

func (tx *transaction) remove(job int) {
	tx.index.Remove(testTopic, tx.locate(job))
	tx.waiting[job] = noSegment
}

func (tx *transaction) advance() {
	for range 10 * maxJobs {
		tx.sendNotes()
		tx.index.Review(tx.describeGroup(), 1)
		tx.sendNotes()
		if !tx.index.HasTurns() {
			return
		}
		if turn, ok := tx.index.TakeTurn(tx.describeGroup()); ok {
			tx.dispatch(int(turn.Ref.Seq), int(tx.owner))
		}
	}
	tx.w.fault = endless
}

// dispatch treats the member on node 0 as durable, so that it gets the jobs of its own node without an outbox.
func (tx *transaction) dispatch(job, member int) {
	tx.remove(job)
	tx.w.attempts[job]++
	e := entry(job) | entry(tx.w.attempts[job])<<jobBits
	if tx.self == 0 && member == 0 {
		tx.receive(e, 0, 0)
		return
	}
	tx.outboxes[member] = tx.outboxes[member].with(e)
	if tx.m.without != "claims" {
		tx.index.RecordDispatch(testTopic, tx.m.jobs[job], tx.m.describeDispatch(e, tx.self, member, int(tx.m.findWorker(member).Node)))
	}
}

func (tx *transaction) receive(e entry, from, member int) {
	job, d := tx.m.jobs[e.job()], tx.m.describeDispatch(e, from, min(member, firstStay), tx.self)
	mustReturn := tx.index.WouldOvertake(testTopic, job, d) && tx.m.without != "checking arrivals"
	tx.index.RecordArrival(testTopic, job, d)
	switch {
	case mustReturn:
		tx.index.RecordDeparture(testTopic, d.ID)
		tx.add(e.job(), returnedSegment)
	case member >= firstStay:
		tx.addToSession(e)
	default:
		tx.queue = tx.queue.with(e)
	}
}

func (tx *transaction) takeFromMember(at int) (job int) {
	e := tx.queue.at(at)
	tx.queue = tx.queue[:at] + tx.queue[at+1:]
	tx.index.RecordDeparture(testTopic, e.id())
	return e.job()
}

func (tx *transaction) emptyOutbox(member int) {
	for _, e := range []entry(tx.outboxes[member]) {
		tx.add(e.job(), returnedSegment)
	}
	tx.outboxes[member] = ""
}

func (tx *transaction) updateMembers() {
	tx.owner = tx.w.owner
	tx.index.Reassign()
}

func (tx *transaction) sendNotes() {
	for n := range tx.index.TakeNotes {
		if int(n.Peer) == tx.self {
			tx.index.Receive(n)
			continue
		}
		b := [noteSize]byte{byte(tx.self), byte(n.Peer), 0, tx.m.findMember(n.Member), byte(n.DispatchID.Run), byte(n.DispatchID.Time), byte(n.Time)}
		if n.IsQuestion {
			b[2] = 1
		}
		at, all := 0, tx.w.notes
		for at < len(all) && all[at:at+2] <= string(b[:2]) {
			at += noteSize
		}
		tx.w.notes = all[:at] + string(b[:]) + all[at:]
	}
}

func (tx *transaction) checkClaims() {
	tx.index.CheckClaims(1, func(d Dispatch) Progress {
		outbox := []entry(tx.outboxes[tx.m.saveDispatch(d).member])
		if slices.ContainsFunc(outbox, func(e entry) bool { return e.id() == d.ID }) && tx.m.without != "waiting for the outbox" {
			return Underway
		}
		return Sent
	})
}

func (m *model) step(name string, w world, node int, fn func(*transaction)) {
	m.visit(search.Step{Name: name, Of: node}, m.transact(w, node, fn))
}

func (m *model) chance(name string, w world, node int, fn func(*transaction)) {
	m.visit(search.Step{Name: name, Of: node, IsChance: true}, m.transact(w, node, fn))
}

func (m *model) Next(w world, visit func(search.Step, world)) {
	isIdle := true
	m.visit = func(s search.Step, next world) {
		isIdle = isIdle && s.IsChance
		visit(s, next)
	}
	if job := int(w.accepted); job < len(m.jobs) {
		m.step("accept on", w, int(m.jobs[job].Origin), func(tx *transaction) {
			tx.w.accepted++
			tx.add(job, freshSegment)
		})
	}
	for node := range m.nodes {
		m.moveTopic(w, node)
		m.work(w, node, len(w.nodes[node].queue), (*transaction).takeFromMember)
		m.tick(w, node)
		for to := range m.nodes {
			m.offerJob(w, node, to)
		}
		for stay := range m.route {
			m.offerToSession(w, node, firstStay+stay)
		}
	}
	if m.route != nil {
		m.moveSession(w)
	}
	for at := 0; at < len(w.notes); at += noteSize {
		if isFirstOnLink := at == 0 || w.notes[at:][:2] != w.notes[at-noteSize:][:2]; isFirstOnLink {
			m.deliverNote(w, at)
		}
	}
	if isIdle && w.stay > 0 { // a report may have reached the source before the end of the handover
		for node := range m.nodes {
			m.step("ask on", w, node, (*transaction).checkClaims)
		}
	}
}

func (m *model) moveTopic(w world, node int) {
	if w.nodes[node].owner != w.owner {
		m.step("update the members on", w, node, (*transaction).updateMembers)
	}
	if w.moves > 0 && int(w.owner) != node {
		w.moves, w.owner = w.moves-1, uint8(node)
		m.visit(search.Step{Name: "move the topic to", Of: node, IsChance: true}, w)
	}
}

// work has the steps of a member that holds some jobs. take removes one from its queue.
func (m *model) work(w world, node, held int, take func(tx *transaction, at int) (job int)) {
	if held == 0 {
		return
	}
	m.step("complete on", w, node, func(tx *transaction) { tx.w.isDone[take(tx, 0)] = true })
	if w.failures > 0 {
		m.chance("fail on", w, node, func(tx *transaction) {
			tx.w.failures--
			tx.add(take(tx, 0), retrySegment)
		})
	}
	if w.stalls > 0 {
		m.chance("return the last job on", w, node, func(tx *transaction) {
			tx.w.stalls--
			tx.add(take(tx, held-1), returnedSegment)
		})
	}
	if w.disconnects > 0 {
		m.chance("disconnect on", w, node, func(tx *transaction) {
			tx.w.disconnects--
			for range held {
				tx.add(take(tx, 0), returnedSegment)
			}
		})
	}
}

// tick ends the pauses of retrying jobs, and asks questions. Progress may depend on a question only after a note or a job has not arrived.
func (m *model) tick(w world, node int) {
	for job, s := range w.nodes[node].waiting {
		if s == retrySegment {
			m.step("end a pause on", w, node, func(tx *transaction) {
				tx.remove(job)
				tx.add(job, returnedSegment)
			})
		}
	}
	if w.questions > 0 {
		m.chance("ask early on", w, node, func(tx *transaction) {
			tx.w.questions--
			tx.checkClaims()
		})
	}
	if (w.losses < m.losses || w.recalls < m.recalls) && w.notes == "" && m.without != "questions" {
		m.step("ask on", w, node, (*transaction).checkClaims)
	}
}

func (m *model) offerJob(w world, from, to int) {
	if w.nodes[from].outboxes[to] == "" {
		return
	}
	if w.recalls > 0 {
		m.chance("empty an outbox on", w, from, func(tx *transaction) {
			tx.w.recalls--
			tx.emptyOutbox(to)
		})
	}
	m.deliverJob(w, from, to, to)
}

func (m *model) deliverJob(w world, from, member, to int) {
	jobs := w.nodes[from].outboxes[member]
	w.nodes[from].outboxes[member] = jobs[1:]
	m.step("receive a job on", w, to, func(tx *transaction) { tx.receive(jobs.at(0), from, member) })
}

func (m *model) deliverNote(w world, at int) {
	b := w.notes[at : at+noteSize]
	w.notes = w.notes[:at] + w.notes[at+noteSize:]
	d := m.loadDispatch(savedDispatch{run: b[4], attempt: b[5], member: b[3]}, int(b[0]))
	m.step("receive a note on", w, int(b[1]), func(tx *transaction) {
		tx.index.Receive(Note{Peer: d.From, IsQuestion: b[2] == 1, Topic: testTopic, Member: d.Member, DispatchID: d.ID, Time: ticket.Time(b[6])})
	})
	if w.losses > 0 {
		w.losses--
		m.visit(search.Step{Name: "lose a note for", Of: int(b[1]), IsChance: true}, w)
	}
}

func (m *model) FindFault(w world) string {
	for later := range m.jobs {
		for earlier := range later {
			if !m.mayLoseOrder && w.isDone[later] && !w.isDone[earlier] && m.jobs[earlier].Origin == m.jobs[later].Origin {
				return overtaken
			}
		}
	}
	if slices.Max(w.attempts[:]) > 20 {
		return endless
	}
	return w.fault
}

// IsSettled: all jobs are done, and have left no claim.
func (m *model) IsSettled(w world) bool {
	hasClaims := slices.ContainsFunc(w.nodes[:], func(n savedNode) bool { return n.claims != [maxJobs]savedClaim{} })
	return !hasClaims && !slices.Contains(w.isDone[:len(m.jobs)], false)
}

var (
	twoJobs   = []Job{{1, 0}, {2, 0}}
	threeJobs = []Job{{1, 0}, {2, 0}, {3, 0}}
	// Two nodes may accept jobs at the same time.
	mixedJobs = []Job{{1, 0}, {1, 1}, {2, 0}}
)

func TestSearchFindsNoFault(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	models := []model{
		{nodes: 2, jobs: threeJobs, budget: budget{moves: 1, disconnects: 1, stalls: 1}},
		{nodes: 2, jobs: mixedJobs, budget: budget{moves: 1, disconnects: 2}},
		{nodes: 3, jobs: twoJobs, budget: budget{moves: 2, disconnects: 1}},
		{nodes: 2, jobs: twoJobs, budget: budget{moves: 1, disconnects: 1, recalls: 1, losses: 1}},
		{nodes: 2, jobs: mixedJobs, hasRetries: true, budget: budget{moves: 1, failures: 2}},
		{nodes: 2, jobs: twoJobs, hasRetries: true, budget: budget{moves: 2, failures: 2, losses: 1, questions: 1}},
	}
	if *isDeep {
		models = []model{
			{nodes: 3, jobs: twoJobs, budget: budget{moves: 2, disconnects: 2}},
			{nodes: 3, jobs: threeJobs, budget: budget{moves: 2, disconnects: 1}},
			{nodes: 2, jobs: mixedJobs, budget: budget{moves: 2, disconnects: 2}},
			{nodes: 3, jobs: mixedJobs, hasRetries: true, budget: budget{moves: 2, failures: 2}},
		}
	}
	for _, m := range models {
		r := m.run()
		if t.Logf("%d nodes, %d jobs, %+v: %d states", m.nodes, len(m.jobs), m.budget, r.States); r.Fault != "" {
			t.Errorf("%s after: %s", r.Fault, r.Trace)
		}
	}
}

func TestSearchNeedsEachRule(t *testing.T) {
	for _, c := range []struct {
		model
		want string
	}{
		{model{without: "claims", budget: budget{moves: 1}}, overtaken},
		{model{without: "checking arrivals", budget: budget{stalls: 1}}, overtaken},
		{model{without: "one job at a time", hasRetries: true, budget: budget{failures: 1}}, overtaken},
		{model{without: "waiting for the outbox", budget: budget{moves: 1, questions: 1}}, overtaken},
		{model{without: "questions", budget: budget{losses: 1}}, search.NoProgress},
		{model{without: "claims for merged jobs", route: []int{1, 0}, budget: budget{moves: 1, questions: 1}}, overtaken},
		{model{without: "handing claims over", route: []int{0, 1}, budget: budget{moves: 1}}, overtaken},
		{model{without: "recalling misdirected jobs", route: []int{0, 1}, budget: budget{moves: 1, questions: 1}}, overtaken},
		{model{without: "forgetting outdated versions", route: []int{1, 0, 1}, servesEarly: true, mayLoseOrder: true}, search.NoProgress},
		{model{without: "tokens", route: []int{1, 0, 1, 0}, servesEarly: true, mayLoseOrder: true}, search.NoProgress},
	} {
		c.nodes, c.jobs = 2, twoJobs
		if c.mayLoseOrder { // one job is enough to leave a claim behind
			c.jobs = twoJobs[:1]
		}
		r := c.run()
		if t.Logf("without %s: %+v", c.without, r); r.Fault != c.want {
			t.Errorf("without %s: got %q, want %q", c.without, r.Fault, c.want)
		}
	}
}
