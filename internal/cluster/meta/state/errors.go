package state

import "errors"

// Errors of commands that the state machine refuses.
var (
	// ErrNoSession: the session is not registered.
	ErrNoSession = errors.New("no such session")
	// ErrStaleEpoch: the session has a later registration than that epoch.
	ErrStaleEpoch = errors.New("session was taken over")
	// ErrSuperseded: a session registered without a quorum had a later registration in the cluster.
	ErrSuperseded = errors.New("a newer connection of the client has taken over the session")
	// ErrFenced: the incarnation was declared down; its commands are refused.
	ErrFenced = errors.New("incarnation is fenced")
	// ErrUnknownCommand: the log has a command of a newer version. The node must stop, because
	// members that skip a command would diverge.
	ErrUnknownCommand = errors.New("the cluster's metadata log contains an unknown command, because this node runs an older version " +
		"than the node that wrote it")
	// ErrOldMember: the version of a node is too old for the level of the cluster, or for the level to which that should rise.
	ErrOldMember = errors.New("a node runs a version that is too old for this; upgrade it first")
	// ErrNoMember: no such node in the cluster.
	ErrNoMember = errors.New("no such member")
	// ErrNotEmpty: the planned removal of a node would delete messages.
	ErrNotEmpty = errors.New("its removal could delete messages")
	// ErrSameEntry: an earlier command of the same log entry has registered the session. The caller
	// proposes the registration again, because the index of the entry is the epoch.
	ErrSameEntry = errors.New("the same metadata log entry registers the session twice")
	// ErrGap: an earlier command of the proposer is missing.
	ErrGap = errors.New("command skips a sequence")

	errBootstrapped = errors.New("the cluster already has an id")
	errNotShared    = errors.New("not a shared subscription filter")
	errOldDuplicate = errors.New("the metadata change was already applied")
)
