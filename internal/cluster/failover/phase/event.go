package phase

// Event is something that has happened to a node.
type Event uint8

// These events can happen in any phase, and are passed to State.Step.
const (
	// NoEvent changes nothing. A Survey yields it while the node has to keep waiting.
	NoEvent Event = iota
	// MajorityLost means that the links no longer reach a majority, or no leader was found within netsplit_grace.
	MajorityLost
	// ContactChanged is any other change of a link, the return or removal of a member, or a new leader.
	ContactChanged
	// Stalled means that the process has not run for a while, so the other members may have taken it for dead.
	Stalled
	// JobsHeld means that the stored jobs were held, because the holder may have dispatched them.
	JobsHeld
	// SteppedAside means that the disk has failed to respond.
	SteppedAside
	// Resumed means that the disk responds again.
	Resumed
)

// These events answer a Question, and are passed to State.Answer.
const (
	// Compared means that the store is not older than its replica, or the holder cannot be asked.
	Compared Event = iota + Resumed + 1
	// JournalsMerged means that the metadata has all changes of the members that may be running.
	JournalsMerged
	// NothingToMerge means that the node is the only member, or is joining a cluster.
	NothingToMerge
	// PartnerAbsent means that the node is one of two and has no leader, and the other one has not reported that it has served alone.
	PartnerAbsent
	// MajorityAbsent means that the node has no leader in any other case.
	MajorityAbsent
	// PartnerServedAlone means that both of two nodes have served alone.
	PartnerServedAlone
	// Reconciled means that the queues and connections agree with the metadata.
	Reconciled
	// Reported means that the jobs that other members have dispatched are deleted, or a majority knows that there are none.
	Reported
	// HolderAbsent means that the holder is unreachable, and the node may go on without it.
	HolderAbsent
	// ReportMissing means that a member that may have dispatched jobs has not answered in any other case.
	ReportMissing
	// Overdue means that an operator has ended the wait, or has set message_store.reassign_after and that time has passed.
	Overdue
)

func (e Event) String() string {
	return [...]string{
		"no event", "majority lost", "contact changed", "stalled", "jobs held", "stepped aside", "resumed",
		"compared", "journals merged", "nothing to merge", "partner absent", "majority absent", "partner served alone",
		"reconciled", "reported", "holder absent", "report missing", "overdue",
	}[e]
}

// Question is what a node has to find out before it can leave its phase.
type Question uint8

const (
	// NoQuestion means that only an event from outside ends the phase.
	NoQuestion Question = iota
	// AskStore is answered by Compared.
	AskStore
	// AskMembers is answered by State.Judge.
	AskMembers
	// AskQueues is answered by Reconciled.
	AskQueues
	// AskHolder is answered by Reported, HolderAbsent or ReportMissing.
	AskHolder
	// AskTimer is answered by Overdue.
	AskTimer
)

// Actions is a set of things that the caller of a transition has to do.
type Actions uint8

const (
	// ForgetJournals discards what the members have reported about their journals, and asks them again.
	ForgetJournals Actions = 1 << iota
	// ResumeService wakes the clients and groups that have waited for Phase.ServesClients.
	ResumeService
	// ReleaseMessages sends the QoS 2 messages that have waited for Phase.KnowsSources.
	ReleaseMessages
	// ReleaseJobs dispatches the held jobs.
	ReleaseJobs
	// BypassHeldJobs lets new jobs overtake the held ones, because those may have to wait for long.
	BypassHeldJobs
)

// Has reports whether an action is in the set.
func (a Actions) Has(action Actions) bool { return a&action != 0 }
