package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/failover"
	"github.com/mqadmin/mqadmin/internal/cluster/gaps"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/wills"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Config holds the settings and dependencies of a Cluster.
type Config struct {
	Settings

	Self                   message.NodeID
	Name, Address, Version string
	// Offset shifts the periodic tasks.
	Offset cadence.Offset
	// Seeds (cluster.seeds) are addresses of members, or of the nodes that are to form a cluster.
	Seeds []string
	// IsSeeking reports that the node has no cluster yet, and searches for one through Seeds.
	IsSeeking bool
	// StoreID identifies the message store, as in state.Replica.
	StoreID uint64
	// WasWiped is that of failover.Config.
	WasWiped bool
	// TransferBytes is handover.Config.MemoryBytes.
	TransferBytes int64
	// JoinTimeout (max_joining_time) limits the time for which a join makes no progress.
	JoinTimeout time.Duration
	// DownAfter is how long a link must be down before the leader declares the node down.
	DownAfter time.Duration

	Meta      *meta.Store
	Port      *peer.Port
	Sessions  Sessions
	Queues    *queue.Manager
	Records   Records
	Router    Router
	Txns      *txn.Manager
	Outboxes  *outbox.Manager
	Groups    *group.Manager
	Bans      ExpiringBans
	Process   membership.Process
	Listeners membership.Listeners
	Replicas  Replicas
	StandIns  StandIns
	Copies    membership.Copies
	Stalls    *monotonic.StallDetector
	Remnants  handover.Remnants // may be nil
	Releases  failover.Releases

	// Losses records the wills and queues that are lost; nil records none.
	Losses *loss.Ledger
	// Events receives those of members and leaders; nil keeps none.
	Events  *event.Log
	Metrics *metrics.Registry
	Logger  *slog.Logger
	// Clock measures expiry; nil stands for the wall clock.
	Clock *steady.Clock
}

// Settings returns the settings that can change while the node runs.
type Settings interface {
	handover.LiveSettings
	failover.Settings
}

// Replicas maintains the replica of this node's message store. Implemented by replica.Primary.
type Replicas interface {
	failover.Primary
	membership.Replica
	// IsRecovering reports whether the store is about to be replaced, and answers no batch until then.
	IsRecovering() bool
}

// StandIns serve the queues of nodes that are down. Implemented by standin.Service.
type StandIns interface {
	handover.StandIns
	failover.StandIns
	gaps.StandIns
	// ReportTaken answers a node that asks which of its jobs this node has taken.
	ReportTaken(ctx context.Context, node message.NodeID, segments group.Segments) (group.Segments, error)
}

// Sessions closes and inspects the connections of this node. Implemented by session.Manager.
type Sessions interface {
	wills.Sessions
	membership.Sessions
	Disconnect(id message.SessionID, o session.DisconnectOptions) bool
	// AwaitClosed waits for the connections of a session that are being closed.
	AwaitClosed(ctx context.Context, id message.SessionID) error
	// SetEpoch sets the epoch of a connected session that was registered again.
	SetEpoch(id message.SessionID, e message.Epoch)
	// PausePublishes pauses the PUBLISHes of clients while on is true; without all, only those that
	// allow_publish_during_netsplit would refuse.
	PausePublishes(on, all bool)
	Each(fn func(session.Info) bool)
}

// Records reads the durable sessions on this node's disk. Implemented by msgstore.Store.
type Records interface {
	// Session returns nil without a record.
	Session(id message.SessionID) (*message.SessionRecord, error)
}

// Router removes and announces routes. Implemented by router.Router.
type Router interface {
	// RemoveClean removes the routes of a clean session that has ended.
	RemoveClean(id message.SessionID)
	// AwaitRetained waits until the retained messages that any reachable member has routed are committed.
	AwaitRetained(ctx context.Context)
	// AnnounceAgain announces the routes of this node again.
	AnnounceAgain()
	// RejoinGroups returns when the metadata has the clean members of shared groups on this node.
	RejoinGroups(registered map[message.SessionID]message.Epoch)
}

// ExpiringBans deletes expired bans from the metadata. Implemented by Bans.
type ExpiringBans interface {
	RemoveExpired(ctx context.Context, now time.Time) error
}
