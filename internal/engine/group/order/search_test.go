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

// list has the numbers of some jobs, one in each byte.
type list string

func (l list) with(job int) list { return l + list(rune(job)) }

// savedClaim is a claim. A dispatch is saved as the number of the job's attempt, which starts at 1.
type savedClaim struct {
	state           state
	attempt, member uint8
	claimants       [maxNodes]uint8
}

type savedNode struct {
	owner    uint8 // the member that has the topic, as this node sees it
	waiting  [maxJobs]testSegment
	claims   [maxJobs]savedClaim
	queue    list
	outboxes [maxNodes]list
}

// budget has the remaining events of each kind: moves of the topic, members that return all their jobs, members that return only
// their last job, failed attempts, outboxes that give their jobs back, lost notes, and questions that cross other frames.
type budget struct{ moves, disconnects, stalls, failures, recalls, losses, questions uint8 }

type world struct {
	budget
	nodes    [maxNodes]savedNode
	owner    uint8
	accepted uint8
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

	pools [maxNodes]*dispatch.Pool // for each owner
	visit func(search.Step, world)
}

func (m model) run() search.Result {
	for i := range m.pools {
		m.pools[i] = newPool(dispatch.Member{ClientID: strconv.Itoa(i), Node: message.NodeID(i)})
	}
	w := world{budget: m.budget, owner: 1}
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

func (m *model) describeDispatch(job int, attempt uint8, from, to int) Dispatch {
	w := m.findWorker(to)
	return Dispatch{ID: ticket.ID{Run: ticket.Run(job), Time: ticket.Time(attempt)}, From: message.NodeID(from), To: w.Node, Member: w.Hash(), Worker: w}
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
			tx.add(job, s)
		}
		saved := tx.claims[job]
		if saved.attempt == 0 {
			continue
		}
		c := tx.index.openClaim(testTopic, id)
		c.state, c.latest = saved.state, tx.m.describeDispatch(job, saved.attempt, tx.self, int(saved.member))
		for from, attempt := range saved.claimants {
			if attempt > 0 {
				c.claimants = append(c.claimants, tx.m.describeDispatch(job, attempt, from, tx.self))
			}
		}
	}
	tx.index.Review(tx.describeGroup(), 1) // so that a step which forgets to mark the topic as changed gets stuck
}

func (tx *transaction) save() {
	tx.claims = [maxJobs]savedClaim{}
	for _, c := range tx.index.listClaims(testTopic) {
		saved := savedClaim{state: c.state, attempt: uint8(c.latest.ID.Time), member: tx.m.findMember(c.latest.Member)}
		for _, d := range c.claimants {
			saved.claimants[d.From] = uint8(d.ID.Time)
		}
		tx.claims[c.latest.ID.Run] = saved
	}
}

func (tx *transaction) describeGroup() Group {
	return Group{Pool: tx.m.pools[tx.owner], HasRetries: tx.m.hasRetries && tx.m.without != "one job at a time"}
}

func (tx *transaction) locate(job int) Ref[testSegment] {
	return Ref[testSegment]{Job: tx.m.jobs[job], Segment: tx.waiting[job], Seq: uint64(job)}
}

func (tx *transaction) add(job int, s testSegment) {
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
			tx.dispatch(int(turn.Ref.Seq), int(turn.Worker.Node))
		}
	}
	tx.w.fault = endless
}

// dispatch treats the member on node 0 as durable, so that it gets the jobs of its own node without an outbox.
func (tx *transaction) dispatch(job, to int) {
	tx.remove(job)
	if tx.w.attempts[job]++; tx.self == 0 && to == 0 {
		tx.receive(job, 0)
		return
	}
	tx.outboxes[to] = tx.outboxes[to].with(job)
	if tx.m.without != "claims" {
		tx.index.RecordDispatch(testTopic, tx.m.jobs[job], tx.m.describeDispatch(job, tx.w.attempts[job], tx.self, to))
	}
}

func (tx *transaction) receive(job, from int) {
	d := tx.m.describeDispatch(job, tx.w.attempts[job], from, tx.self)
	mustReturn := tx.index.WouldOvertake(testTopic, tx.m.jobs[job], d) && tx.m.without != "checking arrivals"
	tx.index.RecordArrival(testTopic, tx.m.jobs[job], d)
	if tx.queue = tx.queue.with(job); mustReturn {
		tx.add(tx.takeFromMember(len(tx.queue)-1), returnedSegment)
	}
}

func (tx *transaction) takeFromMember(at int) (job int) {
	job, tx.queue = int(tx.queue[at]), tx.queue[:at]+tx.queue[at+1:]
	tx.index.RecordDeparture(testTopic, tx.m.describeDispatch(job, tx.w.attempts[job], 0, 0).ID)
	return job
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
		if slices.Contains([]byte(tx.outboxes[d.Worker.Node]), byte(d.ID.Run)) && tx.m.without != "waiting for the outbox" {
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
	m.visit = visit
	if job := int(w.accepted); job < len(m.jobs) {
		m.step("accept on", w, int(m.jobs[job].Origin), func(tx *transaction) {
			tx.w.accepted++
			tx.add(job, freshSegment)
		})
	}
	for node := range m.nodes {
		m.moveTopic(w, node)
		m.work(w, node)
		m.tick(w, node)
		for to := range m.nodes {
			m.offerJob(w, node, to)
		}
	}
	for at := 0; at < len(w.notes); at += noteSize {
		if isFirstOnLink := at == 0 || w.notes[at:][:2] != w.notes[at-noteSize:][:2]; isFirstOnLink {
			m.deliverNote(w, at)
		}
	}
}

func (m *model) moveTopic(w world, node int) {
	if w.nodes[node].owner != w.owner {
		m.step("update the members on", w, node, func(tx *transaction) {
			tx.owner = w.owner
			tx.index.Reassign()
		})
	}
	if w.moves > 0 && int(w.owner) != node {
		w.moves, w.owner = w.moves-1, uint8(node)
		m.visit(search.Step{Name: "move the topic to", Of: node, IsChance: true}, w)
	}
}

func (m *model) work(w world, node int) {
	if w.nodes[node].queue == "" {
		return
	}
	m.step("complete on", w, node, func(tx *transaction) { tx.w.isDone[tx.takeFromMember(0)] = true })
	if w.failures > 0 {
		m.chance("fail on", w, node, func(tx *transaction) {
			tx.w.failures--
			tx.add(tx.takeFromMember(0), retrySegment)
		})
	}
	if w.stalls > 0 {
		m.chance("return the last job on", w, node, func(tx *transaction) {
			tx.w.stalls--
			tx.add(tx.takeFromMember(len(tx.queue)-1), returnedSegment)
		})
	}
	if w.disconnects > 0 {
		m.chance("disconnect on", w, node, func(tx *transaction) {
			for tx.w.disconnects--; tx.queue != ""; {
				tx.add(tx.takeFromMember(0), returnedSegment)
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
	jobs := w.nodes[from].outboxes[to]
	if jobs == "" {
		return
	}
	if w.recalls > 0 {
		m.chance("empty an outbox on", w, from, func(tx *transaction) {
			tx.w.recalls, tx.outboxes[to] = w.recalls-1, ""
			for _, job := range jobs {
				tx.add(int(job), returnedSegment)
			}
		})
	}
	w.nodes[from].outboxes[to] = jobs[1:]
	m.step("receive a job on", w, to, func(tx *transaction) { tx.receive(int(jobs[0]), from) })
}

func (m *model) deliverNote(w world, at int) {
	b := w.notes[at : at+noteSize]
	w.notes = w.notes[:at] + w.notes[at+noteSize:]
	d := m.describeDispatch(int(b[4]), b[5], int(b[0]), int(b[3]))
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
			if w.isDone[later] && !w.isDone[earlier] && m.jobs[earlier].Origin == m.jobs[later].Origin {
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
	} {
		c.nodes, c.jobs = 2, twoJobs
		r := c.run()
		if t.Logf("without %s: %+v", c.without, r); r.Fault != c.want {
			t.Errorf("without %s: got %q, want %q", c.without, r.Fault, c.want)
		}
	}
}
