// Package handover moves the messages of a session to the node that owns the session, so that no
// message is lost and no QoS 2 message is delivered twice.
//
// A session has one owner at a time. The nodes that owned it before, and may still have messages
// for it, are its sources. The owner runs a Receiver, which fetches the messages; each source runs a
// Sender, which deletes a message only after the owner has stored it. DESIGN.md has state diagrams for
// both sides.
//
// Package cluster decides which node owns a session, and records that in the metadata.
package handover

import (
	"context"
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Queues are the queues of this node. Implemented by queue.Manager.
type Queues interface {
	Expecter
	Importer
	Exporter
}

// Expecter opens the queues of sessions that move to this node.
type Expecter interface {
	// Expect stores the messages for a session until its queue is open.
	Expect(id message.SessionID)
	// CancelExpect ends Expect without a queue.
	CancelExpect(id message.SessionID)
	IsExpected(id message.SessionID) bool
	ListExpected() []message.SessionID
	HasQueue(id message.SessionID) bool
	Info(id message.SessionID) (queue.Info, bool)
	Open(r queue.OpenRequest) (*queue.Queue, error)
}

// Importer stores the messages that sources hand over.
type Importer interface {
	// Import returns when the part is on disk.
	Import(ctx context.Context, id message.SessionID, p queue.Part, i queue.ImportPart) error
	// ImportProgress returns the first sequence number at the source that is not imported.
	ImportProgress(id message.SessionID, i queue.ImportPart) (uint64, error)
	DeleteImportProgress(id message.SessionID, i queue.ImportPart)
	// MergeHistory adds the history of the session on a source.
	MergeHistory(id message.SessionID, h queue.History)
	// DeliverWithheld delivers messages of QoS 2 that are withheld because their source might hand
	// them over to another owner, too. deleted reports whether a source no longer has them; node 0
	// stands for all sources.
	DeliverWithheld(id message.SessionID, deleted func(message.NodeID, message.Epoch) bool) error
	// EndImport ends the import of a session whose client is offline, with or without all messages.
	EndImport(id message.SessionID)
}

// Exporter hands over the queue of a session that has another owner. All methods call isTheirs under
// the lock of the queue; if it returns false, they change nothing.
type Exporter interface {
	// HandOverPart deletes the messages before the sequence number confirmed, and returns the next
	// part. If isTheirs returns false, the error is queue.ErrNotOwner.
	HandOverPart(ctx context.Context, id message.SessionID, confirmed uint64, limit int, isTheirs func() bool) (queue.Part, error)
	// DeleteCopied deletes the messages that were queued up to a position.
	DeleteCopied(ctx context.Context, id message.SessionID, upTo msgstore.Position, isTheirs func() bool) error
	// DeleteDrained deletes a queue that was handed over completely; false if it is not empty.
	DeleteDrained(id message.SessionID, isTheirs func() bool) bool
}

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
	Queues   Queues
	Metadata Metadata
	Streams  Streams
	StandIns StandIns
	// Store is the id of the message store of Queues.
	Store msgstore.StoreID
	// IsUp reports whether calls to a member can succeed, which Client makes.
	IsUp   func(message.NodeID) bool
	Client func(message.NodeID) clusterpb.ClusterServiceClient
	// HasAddress reports whether a node can be called at all. A removed node cannot until it returns.
	HasAddress func(message.NodeID) bool
	// NameOf returns the name of a member, for operators.
	NameOf func(message.NodeID) string
	Ending *EndingSessions
	// AwaitSteady waits while a source is stopping, and while this node is catching up. Neither the source nor its replica
	// can answer then.
	AwaitSteady func(ctx context.Context, source message.NodeID) Situation
	// QueueOptions returns the options for the queue of a session without a connection.
	QueueOptions func() queue.Options
	// Timeout (remote_enqueue_timeout) returns how long a CONNECT waits for the sources.
	Timeout func() time.Duration
	// PartSize is the number of messages in one part.
	PartSize int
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
