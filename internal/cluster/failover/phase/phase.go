// Package phase decides when a node may trust its data, and when it takes over from another node.
//
// While a node is stopped, stalled or cut off, other members may accept its clients and deliver its messages from the replica.
// The node therefore passes through some phases before it serves again. Every part of the broker that has to wait for that
// asks the Phase.
//
// The package has no locks, no clock and no I/O. Package failover passes events to State.Step, performs the actions that it
// returns, and finds the answer to State.Question. The tests search all orders of those steps. The diagram and the table of
// transitions are in ../../DESIGN.md.
package phase

// Phase says how much a node knows of what the other members have done without it.
type Phase uint8

const (
	// Comparing means that the node asks its holder whether the store is older than the replica.
	Comparing Phase = iota
	// Starting is Merging for the first time in this process.
	Starting
	// Merging means that the node waits until the journals of all members are committed, and it has applied them.
	Merging
	// Ahead is Merging and Reconciling on the survivor of two, whose partner has not served meanwhile.
	Ahead
	// Reconciling means that the metadata is current, and the node brings its queues and connections into line with it.
	Reconciling
	// Collecting means that the node serves, but its stored jobs wait until the holder has reported which of them it has dispatched.
	Collecting
	// Withholding follows a start if the node cannot ask its holder, which may have delivered its messages.
	// It serves, but its stored jobs and QoS 2 messages wait.
	Withholding
	// Serving means that the node has a majority, and has missed nothing.
	Serving
	// Alone means that the node has no majority, and serves as far as the netsplit settings allow.
	Alone
	// Aside means that the disk hangs or is full, and the node has asked the other members to take over.
	Aside
)

func (p Phase) String() string {
	return [...]string{"comparing", "starting", "merging", "ahead", "reconciling", "collecting", "withholding", "serving", "alone", "aside"}[p]
}

// ServesClients reports whether the node registers any client, fetches queues, and acts on what its metadata lacks.
func (p Phase) ServesClients() bool {
	return p == Collecting || p == Withholding || p == Serving || p == Alone
}

// DispatchesStoredJobs reports whether the node serves, and no work waits for its holder.
func (p Phase) DispatchesStoredJobs() bool { return p == Serving || p == Alone }

// ServesOwnSessions reports whether the node registers at least the clients that need no queue from another node.
func (p Phase) ServesOwnSessions() bool { return p.ServesClients() || p == Ahead }

// DeletesQueues reports whether the node deletes the queues of sessions that have ended. Until the journals are merged, one of
// them may still show that another node has fetched the jobs in such a queue.
func (p Phase) DeletesQueues() bool { return p.ServesOwnSessions() || p == Reconciling }

// AcceptsOffers reports whether the node stores messages from other nodes for the sessions that it believes to own. After a
// start, any of them may have moved.
func (p Phase) AcceptsOffers() bool { return p != Comparing && p != Starting && p != Aside }

// KnowsSources reports whether the metadata names all nodes that may have delivered the QoS 2 messages in this node's queues.
func (p Phase) KnowsSources() bool { return p.AcceptsOffers() && p != Withholding }

// HandsOverQueues reports whether other nodes may read the queues of this one. An outdated store would tell them that a queue is
// empty, and they would then never ask for the replica.
func (p Phase) HandsOverQueues() bool { return p != Comparing && p != Aside }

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
