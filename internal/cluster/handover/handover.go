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
	Members() []*state.Member
	// WaitApplied returns when this node has applied index, WaitVisible when every member has.
	WaitApplied(ctx context.Context, index uint64) error
	WaitVisible(ctx context.Context, index uint64) error
	// RemoveSource removes a source from a session.
	RemoveSource(ctx context.Context, id message.SessionID, src state.Source) (index uint64, err error)
	Replica(node message.NodeID) (state.Replica, bool)
	// CopySource records that the messages of a source were fetched from its replica.
	CopySource(ctx context.Context, id message.SessionID, stay message.Epoch, q state.CopiedQueue) error
	// SetHalf records which half of the packet identifiers the owner uses, and whether the client was
	// told to discard its messages in flight.
	SetHalf(ctx context.Context, id message.SessionID, e message.Epoch, upper, forgotten bool) (index uint64, err error)
}

// Config holds the settings and dependencies of a Receiver and a Sender.
type Config struct {
	Self     message.NodeID
	Queues   *queue.Manager
	Txns     *txn.Manager
	Metadata Metadata
	Outboxes *outbox.Manager
	StandIns StandIns
	// IsUp reports whether calls to a member can succeed, which Client makes.
	IsUp   func(message.NodeID) bool
	Client func(message.NodeID) clusterpb.TransferServiceClient
	// HasAddress reports whether a node can be called at all. A removed node cannot until it returns.
	HasAddress func(message.NodeID) bool
	// NameOf returns the name of a member, for operators.
	NameOf func(message.NodeID) string
	Ending *EndingSessions
	// FormerTickets returns the tickets of a group member whose session has ended on this node. It may be nil.
	FormerTickets func(message.SessionID) ticket.Set
	// DropCopied deletes the messages of a session that an older version has fetched from this node's replica. It may be nil.
	DropCopied func(context.Context, *state.Session) error
	// MayHaveSources returns queue.OpenRequest.MayHaveSources. EndDoubts has to follow its change to false.
	MayHaveSources func() bool
	// IsProvisional reports whether the metadata may show registrations that will never be committed. FetchAll follows its end.
	IsProvisional func() bool
	// PageEntries is the number of messages in one page.
	PageEntries int
	// MemoryBytes limits the memory of all transfers from one node; 0 is no limit.
	MemoryBytes int64
	// AwaitSteady waits while a source is stopping, and while this node is catching up. Neither the source nor its replica
	// can answer then.
	AwaitSteady func(ctx context.Context, source message.NodeID) Situation
	// QueueOptions returns the options for the queue of a session without a connection.
	QueueOptions func() queue.Options
	// Timeout (remote_enqueue_timeout) returns how long a CONNECT waits for the sources.
	Timeout func() time.Duration
	// Go runs a function in the background. Schedule does so too, in the order of the calls and of
	// the other work that follows changes of the metadata.
	Go, Schedule func(func())
	Metrics      *metrics.Registry
	Logger       *slog.Logger
}

// isReachable reports whether a source can be asked. This node is a source of a session that has
// returned to it.
func (c *Config) isReachable(node message.NodeID) bool { return node == c.Self || c.IsUp(node) }

// Situation changes when a source stops or returns. A request that has failed meanwhile is made again at once.
type Situation struct {
	IsSourceUp bool
	CatchUps   uint64
}
