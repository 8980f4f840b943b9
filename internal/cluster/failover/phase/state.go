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

// Survey is what a node sees of the cluster while it asks the members.
type Survey struct {
	Contact Contact
	// Journal is the state of the member that is furthest from Merged. Members that are known not to run do not count.
	Journal Journal
	// HasOtherServedAlone: a member reports State.HasServedAlone.
	HasOtherServedAlone bool
	// IsPair: the cluster has two voters.
	IsPair bool
	// HasNoPartner: the node is the only member, is joining a cluster, or was given up.
	HasNoPartner bool
	// HasTimedOut: netsplit_grace has passed since the last change of a link or of the leader.
	HasTimedOut bool
}

// Contact is the contact of a node with the leader of the metadata.
type Contact uint8

const (
	// Searching means that there is no leader, but netsplit_grace has not passed yet.
	Searching Contact = iota
	// Isolated means that netsplit_grace has passed, and the links reach no majority.
	Isolated
	// Electing means that it has passed, but the links reach a majority again, so a leader is about to be elected.
	Electing
	// Confirming means that there is a leader, but the node still reads the metadata that it had before.
	Confirming
	// Current means that the node reads the committed metadata.
	Current
)

// HasLeader reports whether a leader has confirmed its majority.
func (c Contact) HasLeader() bool { return c >= Confirming }

// Journal is what a node knows about the changes that another member has made without a majority.
type Journal uint8

const (
	// Merged means that the changes are committed, and this node has applied them.
	Merged Journal = iota
	// Stuck means that the member has no leader or no link, or the call to it has failed.
	Stuck
	// Committing means that the member has a leader, so its changes are on their way.
	Committing
	// Unanswered means that the member has a link, and has not answered yet.
	Unanswered
)

// Judge returns the answer to AskMembers, or NoEvent if the node has to keep waiting. The time limit applies only to the wait for
// a link or a leader. A merge that has begun may take any time.
func (s State) Judge(v Survey) Event {
	switch {
	case v.HasNoPartner && v.Contact.HasLeader():
		return NothingToMerge
	case v.HasNoPartner:
		return MajorityAbsent
	case s.Phase == Ahead && v.HasOtherServedAlone:
		return PartnerServedAlone
	case v.Journal == Unanswered: // the answer or the end of the link will come, so no timer has to guess
		return NoEvent
	}
	mayGiveUp := v.HasTimedOut && !s.isSecond(v)
	switch v.Contact {
	case Current: // a member that cannot commit its journal must not stop the majority for ever
		if v.Journal == Merged || v.Journal == Stuck && mayGiveUp {
			return JournalsMerged
		}
	case Electing: // the election may fail again and again, for example if the links work in one direction
		if mayGiveUp {
			return judgeAlone(v)
		}
	case Isolated: // no leader can be elected, so waiting would gain nothing
		return judgeAlone(v)
	case Searching, Confirming:
	}
	return NoEvent
}

// isSecond reports whether another member serves and has changes that this node lacks, while this node has not served alone. Its
// clients can use that member meanwhile, so it waits without a time limit.
func (s State) isSecond(v Survey) bool {
	switch {
	case s.HasServedAlone():
		return false
	case v.IsPair: // the partner can find the leader a moment earlier, and then no longer reports that it has served alone
		return v.HasOtherServedAlone || v.Journal == Committing
	}
	return v.HasOtherServedAlone && !v.Contact.HasLeader() // a majority does not wait for a member outside it
}

func judgeAlone(v Survey) Event {
	if v.IsPair && !v.HasOtherServedAlone {
		return PartnerAbsent
	}
	return MajorityAbsent
}
