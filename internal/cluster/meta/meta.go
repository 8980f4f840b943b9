// Package meta replicates the metadata of a cluster with Raft: members, the owners of sessions,
// subscriptions, routes and retained messages. Every node reads its own copy, without a network
// round trip. Where the operator allows it, a node without a quorum can continue to change its copy.
//
// Each node has one Store. Its methods are grouped into files by subject:
//
//	changes      commands.go, operator.go   a method for each command; it returns when this node has applied the command
//	reads        status.go                  read this node's copy
//	waiting      WaitApplied, WaitVisible   until this node, or every member, has applied a change
//	members      control.go                 the leader adds and removes them
//	joining      join.go, merge.go          this node leaves its single-node cluster and joins another one
//	recovery     recover.go                 the remaining members continue after a majority is lost
//
// A goroutine for each Store, the run loop (run.go), keeps one exchange with the current leader:
// runLeader if this node leads, runFollower otherwise. The exchange carries the commands of this node to
// the leader. Raft replicates them to every member in the same order, and applyEntry applies them.
// Package state defines the effect of each command. DESIGN.md explains the design.
package meta

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Limits that no setting changes.
const (
	// stopSnapshotBytes is the size of the log from which a stopping node writes a snapshot. The
	// next start reads a snapshot several times faster than it applies the log.
	stopSnapshotBytes = 1 << 20
	// snapshotRate is the number of bytes per second, before compression, at which a snapshot is
	// written. It takes a fifth of a core; a higher rate would delay the commands that are applied.
	snapshotRate = 10 << 20
	// MaxVoters is the number of members that vote in a large cluster. There is one more while a vote moves to another zone.
	MaxVoters = 5
)

// Config configures a Store. Fields are required unless their comment says otherwise.
type Config struct {
	// Dir is the directory of the Raft log, snapshots and the overlay journal.
	Dir string
	// Disk holds the files; nil stands for the disk of the operating system.
	Disk Disk
	// NodeID identifies this node. It was generated with the data directory.
	NodeID message.NodeID
	// Name is the configured name of the node, Address the address of its cluster port, Version the
	// version of the program.
	Name, Address, Version string
	// IsWitness and Zone go into the state.Member of this node. Both may be empty.
	IsWitness bool
	Zone      string
	// MaySwapAddresses allows Address to be the one that another member had, because members can find each
	// other at new addresses.
	MaySwapAddresses bool
	// Incarnation counts the starts of the node; it is larger than at any earlier start.
	Incarnation uint32
	// OnIncarnation is called when the store replaces its incarnation, because the cluster has
	// fenced the old one. It has to persist the new one before it returns.
	OnIncarnation func(uint32)
	// Transport carries Raft's messages. The caller closes it after the Store.
	Transport raft.Transport
	// Interrupt fails the Transport's requests to silent members, for which a stopping Raft would wait. It may be nil.
	Interrupt func()
	// Dial returns a connection to the gRPC service of another member. The caller keeps the connection
	// open; the store does not close it.
	Dial func(ctx context.Context, node message.NodeID) (grpc.ClientConnInterface, error)
	// Observer receives all changes.
	Observer Observer
	// HasCommittedRetained reports whether all retained messages that this node has routed are in the metadata;
	// see Store.HasCommittedRetainedAt. Nil stands for false.
	HasCommittedRetained func() bool
	// Clock dates the commands, and its wall clock stamps them. Nil stands for time.Now.
	Clock *steady.Clock
	// Offset shifts the periodic tasks.
	Offset cadence.Offset
	// Logger and Metrics may be nil.
	Logger  *slog.Logger
	Metrics *metrics.Registry
	// MayContinueAlone reports whether this node may continue without a quorum, and without NetsplitGrace,
	// when so many voters have ended that no leader can be elected. Nil stands for false.
	MayContinueAlone func() bool
	// IsCutOff reports whether the network keeps this node from a part of the cluster. It may be nil.
	IsCutOff func() bool
	// IsHeard reports whether data of a member arrives although the link to it is down. It may be nil.
	IsHeard func(message.NodeID) bool
	// IsLoading reports whether the node still reads its disk, and so cannot reach other members. That time does not
	// count towards NetsplitGrace. Nil stands for false.
	IsLoading func() bool

	// The fields up to SnapshotBytes have defaults.

	// NetsplitGrace is how long operations wait for a leader before the node reports a netsplit.
	NetsplitGrace time.Duration
	// LeaderTimeout is how long a leader may be silent. On a busy or small virtual machine half a
	// second without an answer is ordinary.
	LeaderTimeout time.Duration
	// JoinTimeout is how long an added node may be silent before its first command. After that the
	// leader removes it.
	JoinTimeout time.Duration
	// MaxPending bounds the commands that wait for the leader, MaxOverlay those in the overlay journal,
	// and MaxTombstones the deletions that are remembered for an unreachable member.
	MaxPending, MaxOverlay, MaxTombstones int
	// TrailingBytes limits the entries that stay in the log behind a snapshot; see trimLog.
	TrailingBytes int64
	// SnapshotBytes is the size of the log after which a snapshot is due, unless the last snapshot was
	// more than twice as large.
	SnapshotBytes int64

	// Caller returns the node that made the gRPC call of ctx; false refuses the call. Nil accepts
	// every call, for tests in one process.
	Caller func(ctx context.Context) (message.NodeID, bool)
	// OnRemoved is called once when the leader reports that this node is no longer a member. The
	// node must stop serving clients.
	OnRemoved func()
	// OnFatal is called when the process must end: the log has a command of a newer version, the
	// disk hangs, or the data directory is an old copy (OldCopyError, ErrOtherHistory).
	OnFatal func(error)
	// FirstLevel is the level of a cluster that this node creates, or 0 for the highest. With it, tests imitate an upgraded cluster.
	FirstLevel uint32
	// MaxLevel is the highest level that this node knows, or 0 for state.Level. With it, tests imitate an older release.
	MaxLevel uint32
	// trailingLogs is the number of entries that stay in the log behind a snapshot. Only tests change it.
	trailingLogs uint64
}

// Observer receives changes, one call at a time, in their order. The index of a change is published
// (Store.Applied, visibility, the result of a proposal) only after the call has returned. So a call
// must be quick and must not propose. It may read from the store.
type Observer interface {
	// Apply receives the changes of the log entry at index.
	Apply(index uint64, events []state.Event)
	// Reset replaces the view: the observer has to rebuild all derived data from v. It is the first
	// call after Open.
	Reset(index uint64, v *state.View)
	// Quorum is called when the node finds or loses a leader with a quorum.
	Quorum(ok bool)
}

// Options control a proposal. The zero value needs a quorum.
type Options struct {
	// WithoutQuorum allows the operation without a quorum; it is then recorded in the overlay journal.
	// EndRegistration, DeleteSession and NodeUp are always allowed.
	WithoutQuorum bool
	// Writer is the connection that sets or deletes a retained message, or zero.
	Writer Writer
}

// Writer identifies the connection that sets or deletes a retained message. Its write never replaces that of a later connection of the
// same client, even if it arrives later.
type Writer struct {
	ClientID string
	Stamp    uint64 // of its registration
}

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
