package meta

import "errors"

// Errors of proposals and membership changes.
var (
	// ErrNoQuorum: there is no leader with a quorum, and the operation is not allowed without one.
	ErrNoQuorum = errors.New("no quorum")
	// ErrOverlayFull: the overlay journal holds as many commands as allowed.
	ErrOverlayFull = errors.New("overlay journal is full")
	// ErrClosed: the store is closed.
	ErrClosed = errors.New("metadata store is closed")
	// ErrNameTaken: another member has that name.
	ErrNameTaken = errors.New("another member has this name")
	// ErrAddressTaken: another member has that address.
	ErrAddressTaken = errors.New("another member has this address")
	// ErrLastMember: the only member cannot be removed.
	ErrLastMember = errors.New("the only member cannot be removed")
	// ErrOtherMembers: a node that has other members cannot join a cluster.
	ErrOtherMembers = errors.New("this node is already in a cluster with other members")
	// ErrJoining: a join is under way; ErrNotJoining: none is.
	ErrJoining    = errors.New("a join is under way")
	ErrNotJoining = errors.New("no join is under way")
	// ErrQuorum: a forced recovery is refused while there is a leader with quorum.
	ErrQuorum = errors.New("the cluster has a quorum")
	// ErrTooLarge: the command is larger than the limit of the metadata log.
	ErrTooLarge = errors.New("the change is too large for the metadata of the cluster")
	// ErrOtherHistory: this node and the leader disagree on committed entries.
	ErrOtherHistory = errors.New("this node's metadata conflicts with the cluster's metadata")
)
