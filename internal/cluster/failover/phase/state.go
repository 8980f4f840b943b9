package phase

// State is the phase of a node, and what the node has to remember in order to choose the next one.
type State struct {
	// Phase and Question change only together, in enter. Question is NoQuestion exactly in Serving, Alone and Aside.
	Phase    Phase
	Question Question
	// Round counts the questions, so that an answer is not used after an event that has outdated it.
	Round uint32

	// start never returns to uncompared, so a process compares its store once. It falls back to compared whenever the node knows as
	// little about its sessions as after a start.
	start start
	// standing is together in Serving, and is never together in Alone.
	standing standing
	// isExposed: the holder may have delivered stored work before this process began, and has not reported yet. Only New sets it.
	// It implies hasHeldJobs.
	isExposed bool
	// hasHeldJobs: the stored jobs wait for the report of the holder. It is false in Serving and Alone.
	hasHeldJobs bool
}

// start is the progress of a process towards its first full service.
type start uint8

const (
	uncompared start = iota
	compared
	started
)

// standing says whether a node has served without a majority since its last merge.
type standing uint8

const (
	// together: it has not.
	together standing = iota
	// first: it has, and it knows of no other node that has. Its own sessions are therefore up to date.
	first
	// apart: other nodes may have served too.
	apart
)

// New returns the state of a process that has just opened its store. The stored jobs are held.
func New(isExposed bool) State {
	return State{Phase: Comparing, Question: AskStore, isExposed: isExposed, hasHeldJobs: true}
}

// HasServedAlone reports whether the node has been open to clients without a majority, and has not merged since.
func (s State) HasServedAlone() bool { return s.standing != together }

// Step returns the state after an event that answers no question.
func (s State) Step(e Event) (State, Actions) {
	switch e {
	case MajorityLost:
		return s.catchUp(), ForgetJournals
	case ContactChanged:
		// A node in the majority has seen every committed change. Any other may now reach a member with changes that it lacks.
		if s.isWithMajority() {
			return s, ForgetJournals
		}
		return s.catchUp(), ForgetJournals
	case Stalled:
		s.standing = together // the partner may have served since, and then has the later changes
		return s.catchUp(), ForgetJournals
	case JobsHeld:
		s.hasHeldJobs = true
		if s.Phase.ServesClients() { // any other phase leads to serve, and asks for the report then
			return s.serve()
		}
	case SteppedAside: // the members handle this like a stop, so the node returns as after a start
		s.start = min(s.start, compared)
		s.standing = together
		return s.enter(Aside, NoQuestion), ForgetJournals
	case Resumed:
		if s.Phase == Aside {
			return s.wait(), ForgetJournals
		}
	default:
	}
	return s, 0
}

// Answer returns the state after the answer to the question of a round.
func (s State) Answer(round uint32, e Event) (State, Actions) {
	if round != s.Round || e.Answers() != s.Question {
		return s, 0
	}
	switch e {
	case Compared:
		s.start = compared
		return s.wait(), 0
	case PartnerServedAlone: // the node's own sessions may be outdated too, so it leaves Ahead
		s.standing = apart
		return s.wait(), 0
	case JournalsMerged:
		if s.Phase == Ahead { // the merge has not changed its own sessions, so it keeps serving them
			return s.enter(Ahead, AskQueues), 0
		}
		return s.enter(Reconciling, AskQueues), 0
	case Reconciled, NothingToMerge:
		s.standing = together
		return s.serve()
	case PartnerAbsent:
		s.standing = first
		return s.serve()
	case MajorityAbsent:
		s.standing = apart
		return s.serve()
	case Overdue: // the jobs stay held for one more attempt to get a report, which HolderAbsent can now end
		s.isExposed = false
		return s.serve()
	case Reported:
		return s.releaseJobs()
	case HolderAbsent:
		if s.isExposed {
			return s.withhold(), BypassHeldJobs
		}
		return s.releaseJobs()
	case ReportMissing: // the round goes on, so the same question can still be answered
		return s, BypassHeldJobs
	default:
		return s, 0
	}
}

// Answers returns the question to which an event is an answer.
func (e Event) Answers() Question {
	switch e {
	case Compared:
		return AskStore
	case JournalsMerged, NothingToMerge, PartnerAbsent, MajorityAbsent, PartnerServedAlone:
		return AskMembers
	case Reconciled:
		return AskQueues
	case Reported, HolderAbsent, ReportMissing:
		return AskHolder
	case Overdue:
		return AskTimer
	default:
		return NoQuestion
	}
}

// isWithMajority reports whether the node has had a majority since its last merge, so that it has missed nothing.
func (s State) isWithMajority() bool {
	return s.Phase == Serving || s.Phase == Collecting && !s.HasServedAlone()
}

// catchUp makes the node find out again what it has missed. A node that is aside does so when it resumes.
func (s State) catchUp() State {
	if s.Phase == Aside || s.Phase == Comparing {
		return s
	}
	return s.wait()
}

// wait enters the phase in which the node begins to find out what it has missed.
func (s State) wait() State {
	switch {
	case s.start == uncompared:
		return s.enter(Comparing, AskStore)
	case s.start == compared:
		return s.enter(Starting, AskMembers)
	case s.standing == first:
		return s.enter(Ahead, AskMembers)
	}
	return s.enter(Merging, AskMembers)
}

// serve enters the phase that serves as much as the node's knowledge allows.
func (s State) serve() (State, Actions) {
	var actions Actions
	if !s.Phase.ServesClients() {
		actions |= ResumeService
	}
	// Without a majority, the metadata cannot show which queues other nodes have read from the replica.
	if s.isExposed && s.HasServedAlone() {
		return s.withhold(), actions | BypassHeldJobs
	}
	// Here the metadata shows them, or nothing is exposed, or the wait is over. The stored QoS 2 messages may leave.
	if s.start != started {
		s.start = started
		actions |= ReleaseMessages
	}
	switch {
	case s.hasHeldJobs:
		return s.enter(Collecting, AskHolder), actions
	case s.HasServedAlone():
		return s.enter(Alone, NoQuestion), actions
	}
	return s.enter(Serving, NoQuestion), actions
}

// withhold follows a start after which the node cannot ask its holder. It then knows as little as at its start.
func (s State) withhold() State {
	s.start = compared
	return s.enter(Withholding, AskTimer)
}

func (s State) releaseJobs() (State, Actions) {
	s.isExposed = false
	s.hasHeldJobs = false
	next, actions := s.serve()
	return next, actions | ReleaseJobs
}

func (s State) enter(p Phase, q Question) State {
	s.Phase, s.Question = p, q
	s.Round++
	return s
}
