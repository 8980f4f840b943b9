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
