package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This file has the state of the model in search_test.go. Each step loads a node's state into a real Index, and saves it again. Nodes and
// jobs count from 1, the number of a job is its time, and each node has one member.

const maxNodes, maxJobs = 3, 3

type world struct {
	nodes [maxNodes + 1]nodeState
	// links has the notes from each node to each other one.
	links      [maxNodes + 1][maxNodes + 1]link
	accepted   byte
	isFinished [maxJobs + 1]bool
	// down is the node that has crashed.
	down                     byte
	isTakenOver, isOvertaken bool
	budget
}

// budget limits the steps that need not happen.
type budget struct{ moves, returns, handovers, losses, epochs, crashes byte }

type nodeState struct {
	jobs [maxJobs + 1]jobState
	// member is the node to whose member this one would dispatch.
	member byte
	// movedTo has merged the queue of this node's member.
	movedTo byte
	// ignoresDown says that the node no longer asks world.down.
	ignoresDown bool
	grant       grantState
	requests    [maxNodes + 1]frame
}

type jobState struct {
	segment testSegment
	// offeredTo is set while the job is in an outbox.
	offeredTo                         byte
	hasArrived, isQueued, isInherited bool
}

// grantState has sets of nodes as bits. departed are those that a job has left since the request.
type grantState struct{ member, since, limit, awaited, unasked, departed byte }

// frame is a Note without counters, which would make the number of states infinite.
type frame struct {
	isUsed, isAnswer bool
	// isEpoch: the frame has only the status of a new epoch.
	isEpoch bool
	// isOutdated: its node has made a later request. hasMissedDeparture: a job has left the asked node since the request.
	isOutdated, hasMissedDeparture bool
	since, limit, member           byte
}

type link [8]frame

func (l *link) push(f frame) { l[slices.Index(l[:], frame{})] = f }

func (l *link) pop() frame {
	f := l[0]
	copy(l[:], l[1:])
	l[len(l)-1] = frame{}
	return f
}

// The numbers for what a frame has flags for.
const (
	currentRequest = 1
	lastDeparture  = 1
)

func receiverOn(node byte) Receiver {
	return Receiver{Member: dispatch.Hash(""), Node: message.NodeID(node)}
}

func (f frame) toNote(peer byte) Note {
	n := Note{
		Peer: message.NodeID(peer), IsAnswer: f.isAnswer, Topic: testTopic, Request: currentRequest, Heard: lastDeparture,
		Since: ticket.Time(f.since), Limit: ticket.Time(f.limit), To: receiverOn(f.member),
	}
	if f.isOutdated {
		n.Request = 0
	}
	if f.hasMissedDeparture {
		n.Heard = 0
	}
	return n
}

func toFrame(n Note) frame {
	return frame{
		isUsed: true, isAnswer: n.IsAnswer, isOutdated: n.Request == 0, hasMissedDeparture: !n.IsAnswer && n.Heard < lastDeparture,
		since: byte(n.Since), limit: byte(n.Limit), member: byte(n.To.Node),
	}
}

// step is one transaction of a node.
type step struct {
	world
	m     *model
	self  byte
	index Index[testSegment]
	flow  *flow[testSegment]
	group Group
}

func (s *step) own() *nodeState { return &s.nodes[s.self] }

func (m *model) begin(w *world, self byte) *step {
	s := &step{world: *w, m: m, self: self}
	s.flow = s.index.openFlow(testTopic)
	n := s.own()
	for job, j := range n.jobs {
		if j.segment != noSegment {
			s.index.Add(testTopic, refOf(ticket.Time(job), j.segment))
		}
	}
	s.index.lastRequest, s.index.departures.forgotten = currentRequest, lastDeparture
	if g := n.grant; g.member != 0 {
		s.flow.grant = grant{request: currentRequest, worker: m.pools[g.member].Find(""), since: ticket.Time(g.since), limit: ticket.Time(g.limit)}
	}
	for peer := byte(1); peer <= m.nodes; peer++ {
		if n.grant.awaited&(1<<peer) != 0 {
			s.flow.grant.awaited = append(s.flow.grant.awaited, message.NodeID(peer))
		}
		if n.grant.unasked&(1<<peer) != 0 {
			s.flow.grant.unasked = append(s.flow.grant.unasked, message.NodeID(peer))
		}
		if f := n.requests[peer]; f.isUsed {
			s.flow.requests = append(s.flow.requests, f.toNote(peer))
		}
	}
	s.describe()
	s.flow.grant.heard = slices.Clone(s.group.Heard)
	for i, peer := range s.group.Peers {
		if n.grant.departed&(1<<peer) != 0 && m.without != keepingHeard {
			s.flow.grant.heard[i] = 0
		}
	}
	return s
}

// describe derives the Group and the dispatched jobs from the state.
func (s *step) describe() {
	n, m := s.own(), s.m
	s.group = Group{
		Pool: m.pools[n.member], HasRetries: m.hasRetries && m.without != oneAtATime,
		Horizon: NoLimit, GrantHorizon: NoLimit, Latest: ticket.Time(s.accepted),
	}
	for peer := byte(1); peer <= m.nodes && m.without != grants; peer++ {
		if isIgnored := peer == s.down && n.ignoresDown; peer != s.self && !isIgnored {
			s.group.Peers, s.group.Heard = append(s.group.Peers, message.NodeID(peer)), append(s.group.Heard, lastDeparture)
		}
	}
	s.flow.dispatched = dispatchedSet{}
	for job, j := range n.jobs {
		record := func(to byte, stage Stage) {
			since := ticket.Time(job)
			s.index.Record(testTopic, Dispatched{
				ID: ticket.ID{Run: ticket.Run(stage), Time: since}, Since: since, To: receiverOn(to), Stage: stage, Worker: m.pools[to].Find(""),
			})
		}
		if j.offeredTo != 0 {
			record(j.offeredTo, Underway)
		}
		if j.isInherited {
			record(s.self, Inherited)
		} else if j.isQueued {
			record(s.self, Queued)
		}
	}
	s.index.markChanged(s.flow)
}

func (s *step) commit() world {
	s.describe()
	s.index.Review(&s.group, 1)
	n, g := s.own(), s.flow.grant
	departed := n.grant.departed
	if n.grant = (grantState{}); g.worker != nil && !s.index.IsEmpty() {
		n.grant = grantState{member: byte(g.worker.Node), since: byte(g.since), limit: byte(g.limit)}
		for _, peer := range g.awaited {
			n.grant.awaited |= 1 << peer
		}
		for _, peer := range g.unasked {
			n.grant.unasked |= 1 << peer
		}
		if g.request == currentRequest {
			n.grant.departed = departed
		}
	}
	clear(n.requests[:])
	for _, r := range s.flow.requests {
		n.requests[r.Peer] = toFrame(r)
		n.requests[r.Peer].hasMissedDeparture = r.Heard < s.index.departures.findLatest(testTopic)
	}
	for note := range s.index.TakeNotes {
		peer := byte(note.Peer)
		if !note.IsAnswer && note.Request != currentRequest {
			s.outdateRequests(peer)
		}
		if peer != s.down {
			s.links[s.self][peer].push(toFrame(note))
		}
	}
	return s.world
}

func (s *step) outdateRequests(peer byte) {
	outdate := func(f *frame, isAnswer bool) {
		f.isOutdated = f.isOutdated || f.isUsed && !f.isEpoch && f.isAnswer == isAnswer
	}
	for i := range len(link{}) {
		outdate(&s.links[s.self][peer][i], false)
		outdate(&s.links[peer][s.self][i], true)
	}
	outdate(&s.nodes[peer].requests[s.self], false)
}

// beginEpoch is a step of a node whose answers may no longer be valid. Its status reaches the others behind its earlier notes.
func (s *step) beginEpoch() {
	s.index.ForgetGrants()
	for _, peer := range s.group.Peers {
		if byte(peer) != s.down {
			s.links[s.self][peer].push(frame{isUsed: true, isEpoch: true})
		}
	}
}

func (s *step) add(job byte, to testSegment) {
	s.own().jobs[job].segment = to
	s.index.Add(testTopic, refOf(ticket.Time(job), to))
}

func (s *step) recordDeparture(job, to byte) {
	s.index.RecordDeparture(&s.group, testTopic, ticket.Time(job), receiverOn(to), lastDeparture+1)
	if s.m.without == askingAgain {
		s.index.departures.recent = departureList{}
	}
	if s.index.departures.recent.byTopic == nil {
		return
	}
	for peer := range s.links {
		mayAskAgain := s.m.budget.losses+s.m.budget.epochs > 0
		if g := &s.nodes[peer].grant; g.member != 0 && byte(peer) != s.self && mayAskAgain {
			g.departed |= 1 << s.self
		}
		for i, f := range s.links[peer][s.self] {
			if f.isUsed && !f.isAnswer && !f.isEpoch {
				s.links[peer][s.self][i].hasMissedDeparture = true
			}
		}
	}
}
