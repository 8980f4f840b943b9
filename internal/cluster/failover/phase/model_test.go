package phase_test

import (
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
)

// The model has two nodes that run the state machine. A owns one session and has one stored job, and B holds its replica. In a
// cluster of three, C only votes. A cut separates one node from all others. The gate of A's store is reduced to one rule: A
// commits nothing after a takeover until it knows of it, unless it may go alone and cannot reach B. Package replica searches that rule.

// layout is the size of a cluster, and its netsplit settings.
type layout uint8

const (
	pair layout = iota // with the netsplit settings on
	trio
	trioServingAlone
)

func (l layout) String() string { return [...]string{"pair", "trio", "trio serving alone"}[l] }

// subject is the data that a search follows. The two do not affect each other, so two small searches replace a large one.
type subject uint8

const (
	theSession subject = iota
	theJob
)

func (s subject) String() string { return [...]string{"session", "job"}[s] }

// The nodes.
const (
	a = iota
	b
	c
)

type process uint8

const (
	running process = iota
	// waking: it has resumed from a stall, and has not noticed yet that its connections are gone.
	waking
	aside
	stalled
	down
)

// inquiry is the progress of A's question about B's journal.
type inquiry uint8

const (
	unanswered inquiry = iota
	answering
	knownMerged
)

type node struct {
	process process
	state   phase.State // Round is always 0
	contact phase.Contact
	// isLinked and hasMajority are what the node believes.
	isLinked, hasMajority bool
}

func (n *node) runs() bool { return n.process <= aside }

// move is the progress of the session's move from A to B.
type move uint8

const (
	unmoved move = iota
	inJournal
	committed
	appliedByA
	droppedByA
)

// lateAnswer is a Reconciled on its way to A's state machine.
type lateAnswer uint8

const (
	noAnswer lateAnswer = iota
	currentAnswer
	outdatedAnswer
)

type takeover uint8

const (
	noTakeover takeover = iota
	unknownToA
	knownToA
)

// solo says how A has dispatched the job without its replica.
type solo uint8

const (
	notSolo solo = iota
	besideB
	withoutB
)

type world struct {
	nodes    [3]node
	isCutOff [3]bool
	faults   uint8

	// What A knows and waits for.
	inquiry     inquiry
	hasTimedOut bool
	late        lateAnswer
	isOutdated  bool
	isJobHeld   bool
	// isExposed: A is down, and was not alone before.
	isExposed bool

	// What B knows.
	isDeclared, isRecent, isDispatching bool
	takeover                            takeover

	session                   move
	inStore, inCopy, wasTaken bool
	isDispatched              bool

	// What the faults have hidden. Only these excuse anything.
	isSplit, isReleased, hasCrashed, hasLostRecord bool
	hasSteppedAside                                bool
	solo                                           solo

	// What the promises refer to.
	isFromSeal, hasMovedWhileDown, isSurvivorServing bool
	isRepeated                                       bool
	// hasKeptMajority: A needs a majority, and has run and had one all the time.
	hasKeptMajority bool
}

type model struct {
	layout  layout
	subject subject
	flaw    flaw
	// observe, if it is not nil, sees every transition of a state machine.
	observe func(node int, before phase.State, e phase.Event, after phase.State, actions phase.Actions)
}

// begin returns a healthy cluster that may still suffer some faults.
func (m *model) begin(faults uint8) world {
	s := phase.New(false)
	for _, e := range []phase.Event{phase.Compared, phase.JournalsMerged, phase.Reconciled, phase.Reported} {
		s, _ = s.Answer(s.Round, e)
	}
	s.Round = 0
	healthy := node{state: s, contact: phase.Current, isLinked: true, hasMajority: true}
	w := world{nodes: [3]node{healthy, healthy, {}}, faults: faults, inquiry: knownMerged, isRecent: true}
	w.inStore, w.inCopy = m.subject == theJob, m.subject == theJob
	w.hasKeptMajority = m.subject == theJob && !m.mayGoAlone()
	if m.layout == pair {
		w.nodes[c].process = down
	}
	return w
}

func (m *model) mayGoAlone() bool { return m.layout != trio }

func (w *world) isReachable(n int) bool { return w.nodes[n].process == running && !w.isCutOff[n] }

func (w *world) areLinked() bool { return w.isReachable(a) && w.isReachable(b) }

func (w *world) hasMajority(n int) bool {
	return w.areLinked() || w.isReachable(n) && w.isReachable(c)
}

// hasEnded reports whether the other node can tell that a node is not serving.
func (w *world) hasEnded(n int) bool {
	isCut := w.isCutOff[a] || w.isCutOff[b]
	return w.nodes[n].process == aside || w.nodes[n].process == down && !isCut
}

// feed passes an event to the state machine of a node, and performs the actions.
func (m *model) feed(w *world, n int, e phase.Event) {
	if m.flaw.event != nil {
		e = m.flaw.event(e)
	}
	after, actions := apply(w.nodes[n].state, e)
	m.adopt(w, n, e, after, actions)
}

func (m *model) adopt(w *world, n int, e phase.Event, after phase.State, actions phase.Actions) {
	if m.observe != nil {
		m.observe(n, w.nodes[n].state, e, after, actions)
	}
	actions &^= m.flaw.omits
	if n == a && after.Round != 0 && w.late == currentAnswer {
		w.late = outdatedAnswer
	}
	if n == a && actions.Has(phase.ForgetJournals) {
		w.inquiry = unanswered
	}
	if n == a && actions.Has(phase.ReleaseJobs) {
		w.isJobHeld = false
	}
	after.Round = 0
	w.nodes[n].state = after
}

func (m *model) holdJobs(w *world) {
	w.isJobHeld = true
	m.feed(w, a, phase.JobsHeld)
}

// changeContact is feed for the events that restart A's time limit.
func (m *model) changeContact(w *world, n int, e phase.Event) {
	if n == a {
		w.hasTimedOut = false
		w.isSplit = w.isSplit && m.layout != trio // there, no member can have changes that the majority lacks
	}
	m.feed(w, n, e)
}

// noticeLinks brings the beliefs of a node into line with the network.
func (m *model) noticeLinks(w *world, n int, isLinked, hasMajority bool) {
	self := &w.nodes[n]
	if self.isLinked == isLinked && self.hasMajority == hasMajority {
		return
	}
	isHolderBack := n == a && isLinked && !self.isLinked
	self.isLinked, self.hasMajority = isLinked, hasMajority
	if hasMajority {
		m.changeContact(w, n, phase.ContactChanged)
	} else {
		if self.contact.HasLeader() {
			self.contact = phase.Searching
		}
		m.changeContact(w, n, phase.MajorityLost)
	}
	if isHolderBack && (m.mayGoAlone() || w.takeover == knownToA) && !m.flaw.ignoresHoldersLink {
		m.holdJobs(w)
	}
}

// describeJournal is what a node learns from the other one.
func (m *model) describeJournal(w *world, n int) phase.Journal {
	other := &w.nodes[1-n]
	switch {
	case n == a && w.inquiry == knownMerged:
		return phase.Merged
	case w.nodes[n].process == waking: // it calls B or C on a connection that is gone
		return phase.Unanswered
	case !w.nodes[n].isLinked && (w.hasEnded(1-n) || n == b && w.isDeclared):
		return phase.Merged
	case !w.nodes[n].isLinked:
		return phase.Stuck
	case n == a && w.inquiry == unanswered:
		return phase.Unanswered
	case !other.contact.HasLeader():
		return phase.Stuck
	case n == a && (w.session == inJournal || w.session == committed || w.isDeclared && m.layout == pair):
		return phase.Committing
	}
	return phase.Merged
}

func (m *model) survey(w *world, n int) phase.Survey {
	self, other := &w.nodes[n], &w.nodes[1-n]
	v := phase.Survey{Contact: self.contact, Journal: m.describeJournal(w, n), IsPair: m.layout == pair, HasTimedOut: n == a && w.hasTimedOut}
	if self.contact == phase.Isolated && self.hasMajority {
		v.Contact = phase.Electing
	}
	isAnswering := self.isLinked && (n == b || w.inquiry == answering)
	v.HasOtherServedAlone = isAnswering && other.state.HasServedAlone() && (v.IsPair || !other.contact.HasLeader())
	if m.flaw.survey != nil {
		m.flaw.survey(self.state.Phase, &v)
	}
	return v
}

// answerAtOnce returns the answer that takes no step of its own. B has no data, so all its answers are of that kind.
func (m *model) answerAtOnce(w *world, n int) phase.Event {
	s := w.nodes[n].state
	switch {
	case s.Question == phase.AskMembers:
		return s.Judge(m.survey(w, n))
	case n == a:
		return phase.NoEvent
	}
	return [...]phase.Event{phase.AskStore: phase.Compared, phase.AskQueues: phase.Reconciled, phase.AskHolder: phase.Reported}[s.Question]
}

// react lets the running nodes react to a step.
func (m *model) react(w *world) {
	for n := range 2 {
		if p := w.nodes[n].process; p == running || p == aside {
			m.noticeLinks(w, n, w.areLinked(), w.hasMajority(n))
		}
	}
	w.hasKeptMajority = w.hasKeptMajority && w.hasMajority(a)
	if w.areLinked() {
		w.isDispatching = false
		if m.subject == theJob { // a slow answer does not concern it
			w.inquiry = max(w.inquiry, answering)
		}
		if w.inquiry == answering && m.describeJournal(w, a) == phase.Merged {
			w.inquiry = knownMerged
		}
	}
	for _, n := range []int{b, a, b} {
		for w.nodes[n].runs() {
			before := w.nodes[n].state
			if e := m.answerAtOnce(w, n); e != phase.NoEvent {
				m.feed(w, n, e)
			}
			if w.nodes[n].state == before {
				break
			}
		}
	}
	if m.subject == theSession {
		m.recordExcuses(w)
		w.hasCrashed, w.isReleased, w.isRecent = false, false, true // only the job depends on them
		w.hasSteppedAside = false
	} else if !w.inStore && !w.inCopy {
		w.faults = 0 // no disk has the job any more
	}
}

// recordExcuses keeps isSplit, which says that A has had to serve without knowing what B does.
func (m *model) recordExcuses(w *world) {
	self, other := &w.nodes[a], &w.nodes[b]
	isInformed := self.isLinked && w.session == unmoved || w.session == droppedByA
	isWarned := m.layout == pair && self.isLinked && w.inquiry == answering && other.state.HasServedAlone() && !w.hasTimedOut
	if isInformed || isWarned || self.process >= aside {
		w.isSplit = false
	}
	isInNetsplit := self.contact == phase.Isolated && !self.hasMajority || self.state.HasServedAlone() && m.layout != trio
	isOutvoting := m.layout == trioServingAlone && self.contact.HasLeader()
	isBlind := !self.isLinked && (isInNetsplit || isOutvoting)
	if self.process <= waking && (isBlind || w.hasTimedOut && !m.isOtherServing(w)) {
		w.isSplit, w.hasMovedWhileDown = true, false
	}
	hasSurvivor := m.layout == pair && other.process == running && !self.state.HasServedAlone()
	w.isSurvivorServing = hasSurvivor && other.state.HasServedAlone() && (w.isSurvivorServing || !other.isLinked && other.state.Phase == phase.Alone)
}

// isOtherServing reports whether A's clients could use B instead, so that A has no reason to stop waiting.
func (m *model) isOtherServing(w *world) bool {
	self, other := &w.nodes[a], &w.nodes[b]
	switch {
	case !self.isLinked || self.state.HasServedAlone():
		return false
	case m.layout == pair:
		return other.state.HasServedAlone() || other.contact.HasLeader() && w.session != appliedByA
	}
	return other.state.HasServedAlone() && !other.contact.HasLeader() && !self.contact.HasLeader()
}

// FindFault implements search.Model.
func (m *model) FindFault(w world) string {
	self := &w.nodes[a]
	permits := func(name string, isPermitted func(phase.Phase) bool) bool {
		return self.runs() && (isPermitted(self.state.Phase) || m.flaw.permits == name)
	}
	isUnknown := w.session == inJournal || w.session == committed
	isStillHere := isUnknown || w.session == appliedByA
	switch {
	case w.isRepeated:
		return repeatedJob
	case w.isJobHeld && w.hasKeptMajority:
		return needlessHold
	case w.isOutdated && permits("HandsOverQueues", phase.Phase.HandsOverQueues):
		return emptyHandover
	case w.isSurvivorServing && !w.nodes[b].state.Phase.ServesOwnSessions():
		return survivorWaits
	case w.isSplit && self.contact.HasLeader(): // a majority does not wait for a member outside it
		return ""
	case isUnknown && w.isFromSeal && permits("KnowsSources", phase.Phase.KnowsSources):
		return repeatedMessage
	case w.isSplit:
		return ""
	case isStillHere && permits("ServesOwnSessions", phase.Phase.ServesOwnSessions):
		return movedSession
	case isUnknown && permits("DeletesQueues", phase.Phase.DeletesQueues):
		return earlyDeletion
	case isUnknown && w.hasMovedWhileDown && permits("AcceptsOffers", phase.Phase.AcceptsOffers):
		return strayOffer
	}
	return ""
}

// The faults of the model.
const (
	repeatedJob     = "the job is dispatched twice"
	needlessHold    = "A's job waits for B, although only B has failed"
	emptyHandover   = "A hands over the queues of an outdated store"
	survivorWaits   = "the survivor stops serving its own sessions"
	repeatedMessage = "A sends a QoS 2 message that B has delivered since the seal"
	movedSession    = "A serves a session that has moved"
	earlyDeletion   = "A deletes queues without B's changes"
	strayOffer      = "A stores messages for a session that has moved while it was down"
)

// IsSettled implements search.Model. A node that has crashed need not return.
func (m *model) IsSettled(w world) bool {
	self, other := &w.nodes[a], &w.nodes[b]
	isBUp := other.process == running
	isServing := func(n *node) bool { return n.state.Phase == phase.Serving || n.state.Phase == phase.Alone }
	needsB := w.isOutdated || self.state.Phase == phase.Collecting && !m.mayGoAlone()
	switch {
	case w.isCutOff != [3]bool{}:
		return false
	case self.process != down && !(self.process == running && (isServing(self) || needsB && !isBUp)):
		return false
	case other.process != down && !(isBUp && isServing(other)):
		return false
	}
	canA := self.process == running && w.inStore && (m.mayGoAlone() || isBUp)
	canB := isBUp && w.inCopy && (m.layout == pair || other.hasMajority)
	return w.isDispatched || !canA && !canB
}
