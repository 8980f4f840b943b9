package phase_test

import (
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// stepper offers the steps that are possible in one state of the model.
type stepper struct {
	*model
	from  world
	visit func(search.Step, world)
}

// Next implements search.Model.
func (m *model) Next(w world, visit func(search.Step, world)) {
	s := stepper{m, w, visit}
	s.offerFaults()
	for n := range 3 {
		s.offerRepairs(n)
	}
	for n := range 2 {
		if w.nodes[n].runs() {
			s.offerElection(n)
		}
	}
	if w.nodes[a].runs() {
		s.offerAnswers()
	}
	if w.nodes[a].process == running {
		s.offerWorkOfA()
	}
	if w.nodes[b].process == running && !w.nodes[b].isLinked {
		s.offerWorkOfB()
	}
}

func (s *stepper) try(step search.Step, isPossible bool, change func(w *world)) {
	if !isPossible {
		return
	}
	w := s.from
	change(&w)
	s.react(&w)
	s.visit(step, w)
}

// do offers a step that happens sooner or later.
func (s *stepper) do(n int, name string, isPossible bool, change func(w *world)) {
	s.try(search.Step{Name: name, Of: n}, isPossible, change)
}

// may offers a step that need not ever happen.
func (s *stepper) may(n int, name string, isPossible bool, change func(w *world)) {
	s.try(search.Step{Name: name, Of: n, IsChance: true}, isPossible, change)
}

func (s *stepper) fail(n int, name string, isPossible bool, change func(w *world)) {
	s.may(n, name, isPossible && s.from.faults > 0, func(w *world) {
		w.faults--
		change(w)
	})
}

// end ends the process of a node.
func (w *world) end(n int) {
	w.nodes[n] = node{process: down}
	switch n {
	case a:
		w.inquiry, w.late = unanswered, noAnswer
		w.isExposed = w.solo == notSolo
		w.hasTimedOut, w.isJobHeld, w.isFromSeal = false, false, false
		if w.session == appliedByA {
			w.session = committed
		}
		if w.takeover == knownToA {
			w.takeover = unknownToA
		}
	case b:
		w.isRecent, w.isDispatching = false, false
	}
}

func (s *stepper) offerFaults() {
	w := &s.from
	for n := range 3 {
		isRunning := w.nodes[n].process == running
		s.fail(n, "crashes", isRunning, func(w *world) {
			w.end(n)
			w.hasCrashed = w.hasCrashed || n == a
		})
		s.fail(n, "stalls", isRunning && n != c, func(w *world) {
			w.nodes[n].process = stalled
			w.isRecent = w.isRecent && n == a
		})
		canBeCut := n == a || n == b && s.layout != pair
		s.fail(n, "is cut off", canBeCut && w.isCutOff == [3]bool{}, func(w *world) { w.isCutOff[n] = true })
	}
	isCopyCurrent := w.areLinked() && w.takeover == noTakeover && w.isRecent && w.solo == notSolo
	s.fail(a, "stops in order", isCopyCurrent && w.nodes[a].state.Phase == phase.Serving, func(w *world) {
		w.end(a)
		w.isFromSeal = true
	})
	s.fail(a, "steps aside", w.areLinked(), func(w *world) {
		w.nodes[a].process = aside
		w.hasCrashed, w.hasSteppedAside = true, true
		s.feed(w, a, phase.SteppedAside)
	})
	s.fail(a, "loses its disk", w.nodes[a].process == running, func(w *world) {
		w.end(a)
		w.hasCrashed, w.isOutdated, w.inStore = true, true, false
		w.hasLostRecord = w.hasLostRecord || w.solo != notSolo
	})
	s.fail(b, "loses its disk", w.nodes[b].process == running, func(w *world) {
		w.end(b)
		w.hasLostRecord = w.hasLostRecord || w.wasTaken
		w.inCopy, w.wasTaken, w.takeover = false, false, noTakeover
		if w.session == inJournal {
			w.session = unmoved
		}
	})
}

func (s *stepper) offerRepairs(n int) {
	self := &s.from.nodes[n]
	s.do(n, "is connected again", s.from.isCutOff[n], func(w *world) { w.isCutOff[n] = false })
	s.may(n, "starts", self.process == down && (n != c || s.layout != pair), func(w *world) {
		w.nodes[n] = node{}
		if n != c {
			w.nodes[n].state = phase.New(n == a && w.isExposed && (w.isFromSeal && !s.flaw.ignoresSeal || !w.isFromSeal && !s.flaw.ignoresCrash))
		}
		w.isJobHeld, w.isExposed = w.isJobHeld || n == a, w.isExposed && n != a
	})
	s.do(n, "wakes up", self.process == stalled, func(w *world) {
		w.nodes[n].process = running
		if self.hasMajority {
			w.nodes[n].process = waking
		}
		s.changeContact(w, n, phase.Stalled)
	})
	s.do(n, "finds its connections closed", self.process == waking, func(w *world) {
		w.nodes[n].process = running
		s.noticeLinks(w, n, false, false)
	})
	s.do(n, "resumes", self.process == aside, func(w *world) {
		w.nodes[n].process = running
		s.changeContact(w, n, phase.Resumed)
	})
}

func (s *stepper) offerElection(n int) {
	self := &s.from.nodes[n]
	hasMajority := s.from.hasMajority(n)
	s.try(search.Step{Name: "finds no leader", Of: n, IsChance: hasMajority}, self.contact == phase.Searching, func(w *world) {
		w.nodes[n].contact = phase.Isolated
		s.feed(w, n, phase.MajorityLost)
	})
	s.do(n, "finds a leader", hasMajority && !self.contact.HasLeader(), func(w *world) {
		w.nodes[n].contact = phase.Confirming
		s.changeContact(w, n, phase.ContactChanged)
	})
	s.do(n, "gets the current metadata", hasMajority && self.contact == phase.Confirming, func(w *world) {
		w.nodes[n].contact = phase.Current
		if n == b && s.layout == pair { // the declaration was only in its journal
			w.isDeclared = false
		}
		if n == b && w.session == inJournal {
			w.session = committed
		} else if n == a && w.session == committed {
			w.session = appliedByA
		}
	})
}

// offerAnswers offers the steps that answer the questions of A.
func (s *stepper) offerAnswers() {
	w, self := &s.from, &s.from.nodes[a]
	asks := self.state.Question
	s.do(a, "compares its store", asks == phase.AskStore && (!w.isOutdated || w.areLinked() || s.flaw.skipsComparison), func(w *world) {
		if w.isOutdated && w.areLinked() {
			w.isOutdated, w.inStore = false, w.inCopy
		}
		s.feed(w, a, phase.Compared)
	})
	s.do(b, "describes its journal", w.areLinked() && w.inquiry == unanswered, func(w *world) { w.inquiry = answering })
	s.do(a, "applies the move", w.hasMajority(a) && self.contact == phase.Current && w.session == committed, func(w *world) { w.session = appliedByA })
	s.do(a, "times out", asks == phase.AskMembers && !w.hasTimedOut, func(w *world) { w.hasTimedOut = true })
	canRunTasks := w.session != appliedByA || self.state.Phase.DeletesQueues()
	s.do(a, "updates its queues", asks == phase.AskQueues && w.late == noAnswer && canRunTasks, func(w *world) {
		if w.session == appliedByA && !s.flaw.skipsTasks {
			w.session = droppedByA
		}
		w.late, w.isFromSeal = currentAnswer, false
		if s.subject == theJob { // a late answer does not concern it
			w.late = noAnswer
			s.feed(w, a, phase.Reconciled)
		}
	})
	s.do(a, "ends its update", w.late != noAnswer, func(w *world) {
		var round uint32
		if w.late == outdatedAnswer && !s.flaw.ignoresRounds {
			round--
		}
		w.late = noAnswer
		after, actions := self.state.Answer(round, phase.Reconciled)
		s.adopt(w, a, phase.Reconciled, after, actions)
	})
	s.do(a, "asks for the report", asks == phase.AskHolder && self.process == running, func(w *world) {
		if w.areLinked() && w.wasTaken {
			w.inStore = false
		}
		switch {
		case w.areLinked() || !w.inStore:
			s.feed(w, a, phase.Reported)
		case s.mayGoAlone():
			s.feed(w, a, phase.HolderAbsent)
		default:
			s.feed(w, a, phase.ReportMissing)
		}
	})
	s.do(a, "is released", asks == phase.AskTimer, func(w *world) {
		w.isReleased, w.isFromSeal = true, false
		s.feed(w, a, phase.Overdue)
	})
}

func (s *stepper) offerWorkOfA() {
	w, self := &s.from, &s.from.nodes[a]
	isCurrent := self.contact == phase.Current
	s.do(a, "announces itself", w.isDeclared && isCurrent && s.layout != pair, func(w *world) { w.isDeclared = false })
	isTakeoverVisible := w.areLinked() || isCurrent && !s.mayGoAlone() // only the takeover of an exact replica is in the metadata
	s.do(a, "learns of the takeover", w.takeover == unknownToA && isTakeoverVisible, func(w *world) {
		w.takeover = knownToA
		if !s.flaw.ignoresTakeover {
			s.holdJobs(w)
		}
	})
	isCopyCurrent := w.takeover == noTakeover && w.isRecent && w.inCopy == w.inStore
	mayBeginLog := w.areLinked() && isCurrent && !w.isOutdated && w.takeover != unknownToA
	s.do(a, "begins a new log", mayBeginLog && !isCopyCurrent, func(w *world) {
		w.takeover, w.solo = noTakeover, notSolo
		w.isRecent, w.inCopy = true, w.inStore
	})

	canGoAlone := !w.areLinked() && (s.mayGoAlone() || isCurrent && w.takeover != unknownToA)
	canCommit := w.areLinked() && isCopyCurrent || canGoAlone
	s.do(a, "dispatches the job", w.inStore && !w.isJobHeld && canCommit, func(w *world) {
		isExcused := w.hasLostRecord || !w.areLinked() && s.mayGoAlone() && (w.hasSteppedAside || w.isReleased)
		w.dispatch(isExcused)
		w.inStore = false
		switch {
		case w.areLinked() || !s.mayGoAlone(): // otherwise it has recorded that the replica is behind
			w.inCopy = false
		case w.nodes[b].process == running || w.takeover != noTakeover: // a takeover outlasts a stall or a restart
			w.solo = besideB
		default:
			w.solo = withoutB
		}
	})
}

func (w *world) dispatch(isExcused bool) {
	w.isRepeated = w.isDispatched && !isExcused
	w.isDispatched = true
}

func (s *stepper) describeOutage(isOverdue, isReleased bool) phase.Outage {
	w, self := &s.from, &s.from.nodes[b]
	o := phase.Outage{
		IsDeclared: w.isDeclared, HasEnded: w.hasEnded(a), HasGracePassed: true, IsOverdue: isOverdue, MayGoAlone: s.mayGoAlone(), HasWorkers: true,
		IsReleased: isReleased,
	}
	if s.flaw.trustsRefusals && w.isCutOff != [3]bool{} { // any cut may be a firewall that rejects packets
		o.HasEnded = true
	}
	if self.contact == phase.Current {
		o.Role = phase.Leader
	} else if self.contact == phase.Isolated && s.layout == pair {
		o.Role = phase.Survivor
	}
	if s.flaw.outage != nil {
		s.flaw.outage(&o)
	}
	return o
}

// offerWorkOfB offers the steps of B while it has no link to A.
func (s *stepper) offerWorkOfB() {
	w, self := &s.from, &s.from.nodes[b]
	// The job has QoS 2, so B dispatches it only under the conditions that package replica records in protocol.BasisCurrent.
	isRecent := w.isRecent || w.takeover != noTakeover || w.isFromSeal || !s.mayGoAlone()
	for i, when := range []string{"", " after the default time", " after a release"} {
		isReleased := i == 2
		o := s.describeOutage(i > 0, isReleased)
		s.do(b, "declares A down"+when, o.MustDeclare(), func(w *world) { w.isDeclared = true })
		choice := o.ChooseTakeover()
		if s.flaw.takeover != nil {
			choice = s.flaw.takeover(choice)
		}
		hasProof := isRecent && (o.HasEnded || w.isFromSeal || !s.mayGoAlone())
		isUsable := choice == phase.TakeAll || choice != phase.NoTakeover && hasProof
		s.do(b, "takes over"+when, isUsable && w.inCopy && !w.isDispatching && self.state.Phase.ServesClients(), func(w *world) {
			w.takeover = max(w.takeover, unknownToA)
			w.isDispatching = true
			w.isReleased = w.isReleased || isReleased
		})
	}
	isUsable := w.inCopy && w.isRecent && self.state.Phase.ServesClients()
	s.may(b, "accepts a worker of A", isUsable && phase.FollowsWorker(s.mayGoAlone(), s.flaw.trustsWorker), func(w *world) {
		w.takeover, w.isDispatching = max(w.takeover, unknownToA), true
	})
	s.do(b, "dispatches the job", w.isDispatching && !w.wasTaken, func(w *world) {
		w.dispatch(w.hasLostRecord || w.solo != notSolo && w.isReleased || w.solo == besideB && w.hasCrashed)
		w.wasTaken = true
	})
	canRegister := self.contact == phase.Current || self.contact == phase.Isolated && s.mayGoAlone()
	s.may(b, "accepts the client", s.subject == theSession && w.session == unmoved && canRegister && self.state.Phase.ServesClients(), func(w *world) {
		w.session = inJournal
		if self.contact == phase.Current {
			w.session = committed
		}
		w.hasMovedWhileDown = w.nodes[a].process == down
	})
}
