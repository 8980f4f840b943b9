// Package replica keeps a second copy of each node's message store on another node, the holder.
//
// Each node runs a Primary for its own store and a Holder for the stores of other nodes. The Primary sends the changes of its
// store as a log, and lets the store answer a batch only when the holder has it too,
// or when the metadata says that the replica is behind. Package standin serves the queues of a node that is down from its
// replica. Package protocol takes the decisions, and this package performs them. DESIGN.md has the rules.
//
//	primary.go, primary_step.go  the events and actions of the primary
//	placement.go, move.go        which node is the holder, and how a replica moves to another one
//	gate.go                      when a batch is answered
//	stream.go                    how the primary sends the log, with log.go and snapshot.go
//	transport.go                 the requests of a log, with bodies.go
//	recover.go                   how the store takes the state of its replica
//	exposure.go                  which stored work the holder may have handed out
//	holder.go, holder_step.go    the events and actions of the holder
//	stored.go                    how the holder writes a replica, with directory.go and damage.go
//	takeover.go                  how a replica is used
//	space.go                     what both sides do when the holder's disk is full
package replica

import (
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/bodycache"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Settings can change at run time.
type Settings struct {
	// Copies is 1 or 2. With 0 it is 2 if the cluster was created with support for replicas.
	Copies int
	// Refuses: no message is accepted while it would be on one disk only.
	Refuses bool
	// ServesAlone: the netsplit settings let this node accept clients or messages without a majority.
	ServesAlone bool
	// Timeout is how long a batch waits for the holder before the replica is declared behind.
	Timeout time.Duration
	// ReplaceAfter is how long the holder may fail before another one is chosen.
	ReplaceAfter time.Duration
	// Rate limits the transfer of a whole store, in bytes per second; 0 for no limit.
	Rate int64
	// MaxLogBytes limits the changes that are kept for a holder that is behind.
	MaxLogBytes int64
}

// Host is the node in which a Primary and a Holder run.
type Host interface {
	// Settings returns the present settings.
	Settings() Settings
	// OnTakeover is called once for each takeover of this node's store that this process learns of. If the gate is closed, it
	// stays so until the call returns, so the method must not wait for a batch.
	OnTakeover(Takeover)
	// OnSuperseded is called when the node has to be opened again to continue from a replica that was taken over. All unanswered
	// batches then fail with queue.ErrClosed. No acknowledged write is lost.
	OnSuperseded()
	// OnFetched is called when the replica has been fetched because the store has lost messages. The node has to be opened again
	// with FetchedDir as the replacement of its store. Unless isExact is set, the replica may lack messages too.
	OnFetched(isExact bool)
	// OnDiverged is called when the store and its replica each may have messages that the other lacks. The process has to end.
	OnDiverged(holder string)
	// RescueTail stores in this node's own queues the messages in the tail of a replica.
	// It must not wait for a batch, because two starting nodes may each be waiting for the comparison by the other.
	RescueTail(LostTail) error
	// ConfirmRescue waits until those messages, and all else that this node has taken from replicas, are durable.
	ConfirmRescue() error
}

// LostTail is the part of a node's replica that follows a position, and that the node's store may lack.
type LostTail struct {
	Node  message.NodeID
	After msgstore.Position
	// Dir has a checkpoint of the replica.
	Dir string
}

// Config holds the settings and dependencies of a Primary and a Holder.
type Config struct {
	Self message.NodeID
	Zone string
	// Dir is the directory for the replicas and for temporary files. It must be on the file system of Store.
	Dir      string
	FS       vfs.FS
	Store    *msgstore.Store
	Metadata *meta.Store
	Port     *peer.Port
	// Bodies is that of the Port, or nil.
	Bodies *bodycache.Cache
	Stalls *monotonic.StallDetector
	Host   Host
	// KeepDamagedBytes limits the damaged files that are kept.
	KeepDamagedBytes int64
	Metrics          *metrics.Registry
	Logger           *slog.Logger
}

// canAsk reports whether a node is worth waiting for. No member stores a replica for a node that it has given up.
func (c *Config) canAsk(node message.NodeID) bool {
	return c.Metadata.IsMember(node) && !c.Metadata.Stage().IsGivenUp()
}

// hasCurrentMetadata reports whether a leader has confirmed the metadata of this node.
func (c *Config) hasCurrentMetadata() bool {
	return c.Metadata.Status().IsCurrent()
}

// callTimeout limits a call to another node.
const callTimeout = time.Second
