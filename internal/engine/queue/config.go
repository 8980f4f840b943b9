package queue

import (
	"log/slog"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Config has the settings and dependencies of a Manager. Only Metrics is required. The parts that need the Manager themselves are
// passed later, to SetGroups and SetWills.
type Config struct {
	// Store stores durable sessions; with nil they are in memory only.
	Store Store
	// Txns writes to Store. With nil the Manager has its own.
	Txns *txn.Manager
	// Settings is nil if the queues have no limits.
	Settings LiveSettings
	Observer Observer
	Tracer   Tracer
	// OfflineRules keep unreadable messages from filling the queues of offline sessions, while RunEvictions runs.
	OfflineRules OfflineRules
	// Cluster, Failover and Upstream are nil if there are no other nodes. They are not called before Start.
	Cluster  Cluster
	Failover Failover
	Upstream Upstream
	// Budget is the memory budget of the node; nil means no limit.
	Budget *budget.Budget
	// Disk limits the largest backlogs when room runs out. It may be nil.
	Disk *diskshare.Limits
	// Losses counts every message that a client does not get.
	Losses  *loss.Ledger
	Metrics *metrics.Registry
	Logger  *slog.Logger
}

// LiveSettings are the settings that can change at any time. The methods must not block or call the queues.
type LiveSettings interface {
	// QueueOptions returns the options of sessions that have not connected since the start.
	QueueOptions() Options
	// ConfiguredOptions replaces the options of a session with message.Configured whenever its queue is opened, also at the start and after a move.
	ConfiguredOptions(id message.SessionID, o Options) Options
	// IsOnlineOnly reports whether the messages of a topic are not kept for offline sessions. It is asked for each such message.
	IsOnlineOnly(topic string) bool
	// RefusesWhenFull reports whether the limits that the user has set refuse publishers too, instead of dropping their messages.
	RefusesWhenFull() bool
}

// Observer passes the events of the queues to plugins and operators. The methods must not block or call the queues.
type Observer interface {
	// OnStored is called for each message that was queued for an offline session.
	OnStored(id message.SessionID, m *message.Message, qos byte)
	// OnDropped is called for each message that a limit or an expiry dropped ("queue_full", "expired"), or an operator
	// deleted ("purged").
	OnDropped(id message.SessionID, m *message.Message, qos byte, reason string)
	// OnExpired is called for a session that has expired, with the subscriptions that it had.
	OnExpired(id message.SessionID, subs []message.Subscription)
}

// Tracer lets tests record the path of each message. It is called under the lock of a queue.
type Tracer interface {
	// OnAccepted is called for each message that is routed into a queue.
	OnAccepted(id message.SessionID, m *message.Message)
	// OnMerged is called for each message that a merge adds, or that has to wait for a merge.
	OnMerged(id message.SessionID, m *message.Message, isWaiting bool)
	// OnEarly is called repeatedly while a queue waits for the older messages of a node.
	OnEarly(id message.SessionID, awaited message.NodeID)
}

// Cluster knows the owners of sessions. Implemented by cluster.Cluster.
type Cluster interface {
	// HasMoved reports whether another node owns a session. It is called under the lock of the queue.
	HasMoved(id message.SessionID) bool
	// ExpireSession ends the registration of an offline session whose expiry has passed, and returns its subscriptions. It returns false
	// if the client may have resumed the session, here or on another node. It may block.
	ExpireSession(id message.SessionID, epoch message.Epoch) (subs []message.Subscription, hasEnded bool)
}

// Wills publishes the wills that are due.
type Wills interface {
	// Publish calls done once, when every destination has the message or it was refused.
	Publish(id message.SessionID, w Will, done func(error))
}

// Failover says what other nodes may have done with the replica of the store. It is called under the lock of a queue.
type Failover interface {
	// HasLatestState reports whether this node is certain to have the latest state of a queue. With exceptSources, former
	// owners may still be missing.
	HasLatestState(id message.SessionID, exceptSources bool) bool
	// HadSplitBrain reports whether a session was fetched from a replica of this store that may have been outdated.
	HadSplitBrain(id message.SessionID) bool
	// WasFetched reports whether another node has fetched a job from the replica before its session ended, and so accounts for it.
	WasFetched(job ticket.ID) bool
}

// SetGroups names the owner of the jobs, which a Manager without shared groups does not need. It has to precede Start.
func (m *Manager) SetGroups(g Groups) { m.groups = g }

// SetWills has to precede Start.
func (m *Manager) SetWills(w Wills) { m.wills.publisher = w }
