package order

import (
	"flag"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// This file searches all executions of a model of one topic, whose jobs may each be published through any node.

var isDeep = flag.Bool("deep", false, "search larger models")

// rule is a part of the protocol that a model can leave out.
type rule string

const (
	grants           rule = "grants"
	oneAtATime       rule = "one job at a time"
	checkingArrivals rule = "checking arrivals"
	askingAgain      rule = "asking again after a departure"
	shorteningGrants rule = "shortening a grant for a request"
	forgettingGrants rule = "forgetting grants after a loss"
	keepingHeard     rule = "repeating a request with its first time"
	awaitingTakeover rule = "awaiting the takeover"
)

const overtaken = "a job has overtaken an older one"

type model struct {
	nodes, jobs byte
	hasRetries  bool
	// origins has the only node that may accept each job, or 0 for any. renewer is likewise the node that may begin an epoch, or lose a note.
	origins [maxJobs]byte
	renewer byte
	budget  budget
	without rule
	pools   [maxNodes + 1]*dispatch.Pool
}

func (m *model) run() search.Result {
	start := world{budget: m.budget}
	for node := byte(1); node <= m.nodes; node++ {
		m.pools[node], start.nodes[node].member = newPool(dispatch.Member{Node: message.NodeID(node)}), 1
	}
	return search.Run(m, start)
}

func (*model) FindFault(w world) string {
	if w.isOvertaken {
		return overtaken
	}
	return ""
}

func (m *model) IsSettled(w world) bool {
	hasWork := func(n nodeState) bool { return n.jobs != nodeState{}.jobs || n.requests != nodeState{}.requests }
	return !slices.Contains(w.isFinished[1:m.jobs+1], false) && !slices.ContainsFunc(w.nodes[:], hasWork)
}

// actor lists the steps of one node.
type actor struct {
	*model
	w     *world
	self  byte
	visit func(search.Step, world)
}

func (m *model) Next(w world, visit func(search.Step, world)) {
	for self := byte(1); self <= m.nodes; self++ {
		if self == w.down {
			continue
		}
		a := actor{m, &w, self, visit}
		a.listOwnSteps()
		a.listFailoverSteps()
		for other := byte(1); other <= m.nodes; other++ {
			a.listMemberSteps(other)
			a.listLinkSteps(other)
		}
	}
}

// try visits a step if it is possible. One that uses the budget need not happen.
func (a actor) try(name string, isPossible bool, change func(*step)) {
	if isPossible {
		s := a.begin(a.w, a.self)
		change(s)
		a.visit(search.Step{Name: name, Of: int(a.self), IsChance: s.budget != a.w.budget}, s.commit())
	}
}

func (a actor) isSelfOrAny(node byte) bool { return node == 0 || node == a.self }

// findJob returns the oldest matching job of a node, or 0.
func (w *world) findJob(node byte, matches func(jobState) bool) byte {
	return byte(max(slices.IndexFunc(w.nodes[node].jobs[:], matches), 0))
}

func (w *world) hasMember(node byte) bool { return node != w.down && w.nodes[node].movedTo == 0 }

// emptyQueue calls fn for each job that it removes.
func (s *step) emptyQueue(fn func(job byte)) {
	for job := range s.own().jobs {
		if j := &s.own().jobs[job]; j.isQueued {
			j.isQueued, j.isInherited = false, false
			fn(byte(job))
		}
	}
}

func (a actor) listOwnSteps() {
	w := a.w
	a.try("accept", w.accepted < a.jobs && a.isSelfOrAny(a.origins[w.accepted]), func(s *step) {
		s.accepted++
		s.add(s.accepted, freshSegment)
	})
	a.try("begin an epoch", w.epochs > 0 && a.isSelfOrAny(a.renewer), func(s *step) {
		s.epochs--
		s.beginEpoch()
	})
	waiting := w.findJob(a.self, func(j jobState) bool { return j.segment != noSegment })
	a.try("dispatch", waiting != 0 && w.nodes[a.self].jobs[waiting].offeredTo == 0, (*step).dispatch)
	queued := w.findJob(a.self, func(j jobState) bool { return j.isQueued })
	a.try("finish", queued != 0 && w.hasMember(a.self), func(s *step) {
		j := &s.own().jobs[queued]
		j.isQueued, j.isInherited, s.isFinished[queued] = false, false, true
	})
	a.try("return", queued != 0 && w.hasMember(a.self) && w.returns > 0, func(s *step) {
		s.returns--
		s.emptyQueue(func(job byte) { s.add(job, returnedSegment) })
	})
	a.try("delete the moved queue", queued != 0 && !w.hasMember(a.self), func(s *step) {
		s.emptyQueue(func(job byte) { s.recordDeparture(job, 0) })
	})
}

func (s *step) dispatch() {
	if s.index.Review(&s.group, 1); !s.index.HasTurns() {
		return
	}
	turn, _ := s.index.TakeTurn(&s.group)
	s.index.Remove(testTopic, turn.Ref)
	job, to := byte(turn.Ref.Since), byte(turn.Worker.Node)
	s.own().jobs[job].segment = noSegment
	if to == s.self && s.hasMember(to) {
		s.enqueue(job)
	} else {
		s.own().jobs[job].offeredTo = to
	}
}

// enqueue checks the promise: each older job is finished, or is ahead in the same queue and cannot fail alone.
func (s *step) enqueue(job byte) {
	if s.m.without != checkingArrivals && s.index.WouldOvertake(&s.group, testTopic, ticket.Time(job), receiverOn(s.self)) {
		s.add(job, returnedSegment)
		return
	}
	s.own().jobs[job].isQueued = true
	for older := byte(1); older < job; older++ {
		isAhead := s.own().jobs[older].isQueued && !s.m.hasRetries
		s.isOvertaken = s.isOvertaken || !s.isFinished[older] && !isAhead
	}
}

func (a actor) listMemberSteps(other byte) {
	w, member := a.w, a.w.nodes[a.self].member
	a.try("choose another member", other != member && w.hasMember(other) && (w.moves > 0 || !w.hasMember(member)), func(s *step) {
		if s.own().member = other; w.hasMember(member) {
			s.moves--
		}
	})
	a.try("merge a queue", other != a.self && w.handovers > 0 && w.hasMember(other) && w.hasMember(a.self), func(s *step) {
		s.handovers--
		s.nodes[other].movedTo = s.self
		for job, j := range w.nodes[other].jobs {
			if own := &s.own().jobs[job]; j.isQueued {
				own.isQueued, own.isInherited = true, true
			}
		}
	})
}

func (a actor) listLinkSteps(other byte) {
	w := a.w
	findOffer := func(from, to byte, hasArrived bool) byte {
		return w.findJob(from, func(j jobState) bool { return j.offeredTo == to && j.hasArrived == hasArrived })
	}
	incoming, accepted, unsent := findOffer(other, a.self, false), findOffer(a.self, other, true), findOffer(a.self, other, false)
	a.try("receive a job", incoming != 0 && w.hasMember(a.self), func(s *step) {
		s.nodes[other].jobs[incoming].hasArrived = true
		s.enqueue(incoming)
	})
	a.try("end an offer", accepted != 0, func(s *step) {
		s.own().jobs[accepted].offeredTo, s.own().jobs[accepted].hasArrived = 0, false
		s.recordDeparture(accepted, other)
	})
	// A job could otherwise circle for ever, and fill the links with its requests.
	a.try("take an offer back", unsent != 0 && !w.hasMember(other) && w.nodes[a.self].member != other, func(s *step) {
		s.own().jobs[unsent].offeredTo = 0
		s.add(unsent, returnedSegment)
	})
	hasNote := w.links[other][a.self][0].isUsed
	a.try("receive a note", hasNote, func(s *step) {
		f, before := s.links[other][s.self].pop(), s.flow.grant
		if f.isEpoch {
			s.index.AskAgain(message.NodeID(other))
		} else if s.index.Receive(f.toNote(other)); a.without == shorteningGrants && !f.isAnswer {
			s.flow.grant = before
		}
	})
	a.try("lose a note", hasNote && w.losses > 0 && (a.renewer == 0 || a.renewer == other), func(s *step) {
		s.losses--
		if s.links[other][s.self].pop(); a.without != forgettingGrants {
			sender := a.begin(&s.world, other)
			sender.beginEpoch()
			*s = *a.begin(new(sender.commit()), a.self)
		}
	})
}

func (a actor) listFailoverSteps() {
	w, partner := a.w, a.self%a.nodes+1
	a.try("lose the partner", w.crashes > 0, func(s *step) {
		s.crashes--
		s.down = partner
		s.nodes[partner] = nodeState{jobs: s.nodes[partner].jobs}
		for from := range s.links {
			s.links[from][partner] = link{}
		}
	})
	isSending := w.findJob(partner, func(j jobState) bool { return j.offeredTo != 0 && !j.hasArrived && w.hasMember(j.offeredTo) }) != 0
	a.try("take over", w.down == partner && !w.isTakenOver && !isSending, func(s *step) {
		for job, j := range w.nodes[partner].jobs {
			if j.segment != noSegment || j.isQueued {
				s.add(byte(job), returnedSegment)
			}
		}
		s.nodes[partner], s.isTakenOver = nodeState{}, true
	})
	mayContinue := w.isTakenOver || w.down != 0 && a.without == awaitingTakeover
	a.try("continue without it", mayContinue && !w.nodes[a.self].ignoresDown, func(s *step) {
		s.own().ignoresDown = true
		s.index.ForgetGrants()
	})
}

func TestSearchFindsNoFault(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	models := []model{
		{nodes: 2, jobs: 3, budget: budget{moves: 1, returns: 1}},
		{nodes: 2, jobs: 2, budget: budget{handovers: 1, returns: 1, losses: 1}},
		{nodes: 2, jobs: 2, budget: budget{moves: 1, returns: 1, crashes: 1}},
		{nodes: 2, jobs: 2, hasRetries: true, budget: budget{moves: 2, returns: 2}},
		{nodes: 3, jobs: 2, budget: budget{moves: 1}},
		{nodes: 3, jobs: 2, origins: [maxJobs]byte{2, 3}, renewer: 2, budget: budget{moves: 1, epochs: 1}},
	}
	if *isDeep {
		models = []model{
			{nodes: 2, jobs: 3, budget: budget{moves: 2, returns: 2}},
			{nodes: 3, jobs: 2, budget: budget{moves: 1, returns: 1}},
			{nodes: 3, jobs: 2, budget: budget{handovers: 1}},
			{nodes: 3, jobs: 2, origins: [maxJobs]byte{2, 3}, renewer: 1, budget: budget{moves: 1, epochs: 1}},
			{nodes: 3, jobs: 2, origins: [maxJobs]byte{2, 3}, renewer: 2, budget: budget{moves: 1, losses: 1}},
			{nodes: 3, jobs: 2, origins: [maxJobs]byte{2, 3}, renewer: 3, budget: budget{moves: 1, losses: 1}},
			{nodes: 3, jobs: 2, origins: [maxJobs]byte{1, 2}, renewer: 1, budget: budget{returns: 1, losses: 1}},
			{nodes: 3, jobs: 2, hasRetries: true, budget: budget{crashes: 1}},
		}
	}
	for _, m := range models {
		r := m.run()
		if t.Logf("%d nodes, %d jobs, %+v: %d states", m.nodes, m.jobs, m.budget, r.States); r.Fault != "" {
			t.Errorf("%s after: %s", r.Fault, r.Trace)
		}
	}
}

func TestSearchNeedsEachRule(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	for _, m := range []model{
		{without: grants},
		{without: oneAtATime, hasRetries: true},
		{without: checkingArrivals, budget: budget{returns: 1}},
		{without: askingAgain, nodes: 3, budget: budget{moves: 1}},
		{without: shorteningGrants, nodes: 3, budget: budget{moves: 1, returns: 1}},
		{without: forgettingGrants, budget: budget{losses: 1}},
		{without: keepingHeard, nodes: 3, origins: [maxJobs]byte{2, 3}, renewer: 2, budget: budget{moves: 1, losses: 1}},
		{without: awaitingTakeover, budget: budget{crashes: 1}},
	} {
		m.nodes, m.jobs = max(m.nodes, 2), 2
		want := overtaken
		if m.without == forgettingGrants {
			want = search.NoProgress
		}
		r := m.run()
		if t.Logf("without %s: %+v", m.without, r); r.Fault != want {
			t.Errorf("without %s: got %q, want %q", m.without, r.Fault, want)
		}
	}
}
