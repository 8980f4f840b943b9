// Package stage is the membership state of a node: whether it is settled in a cluster, on its way into another one, or left
// behind by a forced recovery. It does no I/O, so that its tests can search all orders of joins, removals and crashes.
// meta.Store holds the stage of a running node, and ../DESIGN.md has the diagram and the invariants.
package stage

// Stage is the membership state of one node.
type Stage uint32

const (
	// Settled is a member of its cluster. A standalone node is the only member.
	Settled Stage = iota
	// Admitting is a member that is adding another node. It cannot begin a join, which would leave that node behind.
	Admitting
	// Preparing is a standalone node that has begun a join. It admits no node, and still uses its own metadata.
	Preparing
	// Copying is a node that has set its metadata aside and receives that of another cluster. A crash undoes the join.
	Copying
	// Merging is a new member whose former sessions are not all in the cluster yet. After a crash it continues.
	Merging
	// Linking is a new member that waits for its vote, and for its links to the other members.
	Linking
	// GivenUp is a node without which its cluster was recovered. It refuses clients until it joins again.
	GivenUp
	// PreparingReturn is Preparing for a node that was given up.
	PreparingReturn
	// CopyingReturn is Copying for a node that was given up.
	CopyingReturn
	// Returning is a member again, but still reads the metadata with which it was given up.
	Returning
)

// Event is a reason for a node to change its Stage.
type Event uint8

// The events.
const (
	BeginAdmission Event = iota
	EndAdmission
	BeginJoin
	SetAside    // the node has set its own metadata aside
	Abort       // it has restored that metadata
	Commit      // it has recorded on disk that it is a member of the other cluster
	ReplaceView // it reads the metadata that its cluster has committed
	FinishMerge // the cluster has its former sessions and retained messages
	EndJoin     // the join has succeeded, or has ended before SetAside
	GiveUp      // the node has learned of a forced recovery without it
)

// AtStart returns the stage of a starting node from the records on its disk.
func AtStart(hasPendingMerge, isGivenUp bool) Stage {
	switch {
	case isGivenUp:
		return GivenUp
	case hasPendingMerge:
		return Merging
	}
	return Settled
}

// Next returns the stage after an event. It returns s if the event is not allowed in s, or has no effect there.
func (s Stage) Next(e Event) Stage {
	type on struct {
		Stage
		Event
	}
	switch (on{s, e}) {
	case on{Settled, BeginAdmission}:
		return Admitting
	case on{Settled, BeginJoin}:
		return Preparing
	case on{Preparing, SetAside}:
		return Copying
	case on{Copying, Commit}, on{Returning, ReplaceView}:
		return Merging
	case on{Merging, FinishMerge}:
		return Linking
	case on{Admitting, EndAdmission}, on{Preparing, EndJoin}, on{Copying, Abort}, on{Linking, EndJoin}:
		return Settled

	case on{Settled, GiveUp}, on{Admitting, GiveUp}, on{Merging, GiveUp}, on{Linking, GiveUp}, on{Returning, GiveUp},
		on{PreparingReturn, EndJoin}, on{CopyingReturn, Abort}:
		return GivenUp
	case on{GivenUp, BeginJoin}, on{Preparing, GiveUp}:
		return PreparingReturn
	case on{PreparingReturn, SetAside}, on{Copying, GiveUp}:
		return CopyingReturn
	case on{CopyingReturn, Commit}:
		return Returning
	}
	return s
}

// IsSettled reports whether the node is a full member. In all other stages it is between clusters, and its metadata does not
// show what other nodes have done with its sessions and jobs.
func (s Stage) IsSettled() bool { return s == Settled || s == Admitting }

// IsJoining reports whether a join of the node has begun and not ended.
func (s Stage) IsJoining() bool { return !s.IsSettled() && s != GivenUp }

// IsCopying reports whether the node's Raft instance belongs to a cluster that the node has not committed to.
func (s Stage) IsCopying() bool { return s == Copying || s == CopyingReturn }

// IsMerging reports whether the node has committed to a cluster, and has yet to merge its former sessions.
func (s Stage) IsMerging() bool { return s == Merging || s == Returning }

// IsGivenUp reports whether a forced recovery has removed the node, and it has not committed to a cluster since.
func (s Stage) IsGivenUp() bool { return s == GivenUp || s == PreparingReturn || s == CopyingReturn }

// HasGivenUpView reports whether the node reads the metadata with which it was given up.
func (s Stage) HasGivenUpView() bool { return s.IsGivenUp() || s == Returning }
