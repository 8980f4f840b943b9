// Package handover moves the messages of a session to the node that owns the session, so that no
// message is lost and no QoS 2 message is delivered twice.
//
// A session has one owner at a time. The nodes that owned it before, and may still have messages
// for it, are its sources. The owner runs a Receiver, which fetches the messages; each source runs a
// Sender, which deletes its queue only after the owner has stored all of it.
//
// Package cluster decides which node owns a session, and records that in the metadata.
package handover

import (
	"context"
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Metadata has the owner and the sources of each session. Implemented by meta.Store.
type Metadata interface {
	Session(id message.SessionID) (*state.Session, bool)
	Sessions(fn func(*state.Session) bool)
	Subscriptions(id message.SessionID) []message.Subscription
	Member(id message.NodeID) (*state.Member, bool)
	IsMember(id message.NodeID) bool
	NameOf(id message.NodeID) string
	// WaitApplied returns when this node has applied index, WaitVisible when every member has.
	WaitApplied(ctx context.Context, index uint64) error
	WaitVisible(ctx context.Context, index uint64) error
	// RemoveSource removes a source from a session.
	RemoveSource(ctx context.Context, id message.SessionID, src state.Source) (index uint64, err error)
	Replica(node message.NodeID) (state.Replica, bool)
	Replicas() []state.Replica
	Changes() *latch.Changes
	// CopySource records that the messages of a source were fetched from its replica.
	CopySource(ctx context.Context, id message.SessionID, tenure message.Epoch, q state.CopiedQueue) error
	// SetHalf records which half of the packet identifiers the owner uses, and whether the client was
	// told to discard its messages in flight.
	SetHalf(ctx context.Context, id message.SessionID, e message.Epoch, upper, forgotten bool) (index uint64, err error)
}

// Nodes reaches the other nodes.
type Nodes interface {
	// IsUp reports whether calls to a member can succeed.
	IsUp(node message.NodeID) bool
	// HasAddress reports whether a node can be called at all. A removed node cannot until it returns.
	HasAddress(node message.NodeID) bool
	TransferClient(node message.NodeID) clusterpb.TransferServiceClient
}

// Failover says how far this node can trust its metadata and its store.
type Failover interface {
	// AwaitSteady waits while a source is stopping, and while this node is catching up. Neither the source nor its replica
	// can answer then.
	AwaitSteady(ctx context.Context, source message.NodeID) Situation
	// MayHaveSources returns queue.OpenRequest.MayHaveSources. EndDoubts has to follow its change to false.
	MayHaveSources() bool
	// HadSplitBrain is as in queue.Failover.
	HadSplitBrain(id message.SessionID) bool
	// IsProvisional reports whether the metadata may show registrations that will never be committed. FetchAll follows its end.
	IsProvisional() bool
	// IsAccounted reports whether the replica of a node shows all jobs that it has done. Retry follows a change to true.
	IsAccounted(node message.NodeID) bool
	// IsExpected reports whether messages should wait for a node. CountYield counts the decision that they no longer do.
	IsExpected(node message.NodeID) bool
	CountYield(node message.NodeID)
}

// Gaps has queues wait for the outboxes of all nodes. Implemented by gaps.Tracker.
type Gaps interface {
	// OnArrival is called when the queue of a session with sources has been opened.
	OnArrival(q *queue.Queue)
}

// Groups remembers the members of shared groups. Implemented by group.Manager.
type Groups interface {
	// FormerTickets returns the tickets of a member whose session has ended on this node.
	FormerTickets(id message.SessionID) ticket.Set
}

// Remnants are the records that an older release has left in this node's store. Implemented by upgrade.Remnants.
type Remnants interface {
	// DropRecorded deletes the messages of a session that such a release has fetched from this node's replica.
	DropRecorded(ctx context.Context, s *state.Session) error
}

// LiveSettings are the settings that can change at any time.
type LiveSettings interface {
	// QueueOptions returns the options for the queue of a session without a connection.
	QueueOptions() queue.Options
	// EnqueueTimeout (remote_enqueue_timeout) returns how long a CONNECT waits for the sources.
	EnqueueTimeout() time.Duration
}

// Tasks runs functions in the background.
type Tasks interface {
	Go(fn func())
	// AddTask keeps the order of its calls, and of the other work that follows changes of the metadata.
	AddTask(fn func())
}

// Config holds the settings and dependencies of a Receiver and a Sender.
type Config struct {
	Self     message.NodeID
	Queues   *queue.Manager
	Txns     *txn.Manager
	Outboxes *outbox.Manager
	Metadata Metadata
	Ending   *EndingSessions
	// Groups and Remnants are nil for a stand-in.
	Groups   Groups
	Remnants Remnants

	// Only a Receiver needs the fields below.

	Nodes    Nodes
	Failover Failover
	Gaps     Gaps
	StandIns StandIns
	Settings LiveSettings
	Tasks    Tasks
	// PageEntries is the number of messages in one page.
	PageEntries int
	// MemoryBytes limits the memory of all transfers from one node; 0 is no limit.
	MemoryBytes int64
	Metrics     *metrics.Registry
	Logger      *slog.Logger
}

// isReachable reports whether a source can be asked. This node is a source of a session that has
// returned to it.
func (c *Config) isReachable(node message.NodeID) bool { return node == c.Self || c.Nodes.IsUp(node) }

// Situation describes a source and this node at one moment. If it differs before and after a request that has failed, the source has
// stopped or returned, or this node has had to catch up. The request is then made again at once.
type Situation struct {
	IsSourceUp bool
	CatchUps   uint64
}
