package queue

import (
	"log/slog"
	"time"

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

// Options are the settings of one session's queue. Only the offline limits can change before it is opened again.
type Options struct {
	// Mode says whether the session may have several connections, and how they share its
	// messages. Only durable sessions may.
	Mode DeliverMode
	// MaxInflight bounds the unacknowledged PUBLISHes of QoS 1 and 2 to the
	// client: max_inflight_messages, or the receive maximum of an MQTT 5 client. 0
	// means no limit but the packet identifiers.
	MaxInflight int
	// ReceiveMaximum is that of an MQTT 5 client, and otherwise 0.
	ReceiveMaximum uint16
	// LimitSource says who has chosen MaxInflight.
	LimitSource LimitSource
	// MaxInflightBytes bounds their size; 0 means no limit. Below it, one more message of any
	// size is sent, so that each message can be.
	MaxInflightBytes int64
	// MaxOnline and MaxOffline bound the messages behind the window while the
	// session is online or offline; -1 no limit, 0 keeps none.
	MaxOnline, MaxOffline int
	// HasAutoOnline and HasAutoOffline say that the user has not set these two limits, so they apply only to QoS 0.
	HasAutoOnline, HasAutoOffline bool
	// HasAutoOnlineBytes says the same of MaxOnlineBytes, which then slows publishers down instead of dropping their messages.
	HasAutoOnlineBytes bool
	// HasLiveOfflineCount and HasLiveOfflineBytes say that MaxOffline and MaxOfflineBytes change with LiveSettings.QueueOptions.
	HasLiveOfflineCount, HasLiveOfflineBytes bool
	// MaxOnlineBytes bounds the memory of the queue while the session is online: stored
	// messages stay on disk, all others are dropped. MaxOfflineBytes bounds the bytes on
	// disk while the session is offline. 0 means no limit. A queue below its limit accepts
	// one more message of any size.
	MaxOnlineBytes, MaxOfflineBytes int64
	// LIFO delivers the newest first and drops the oldest (queue_type).
	LIFO bool
	// IsObserver says that the client only watches messages. Those that exceed a limit are counted in History.Dropped, but are not losses.
	IsObserver bool
	// UpgradeQoS delivers with the granted QoS even if the message has a lower
	// one (upgrade_outgoing_qos).
	UpgradeQoS bool
	// ExemptID is the identifier of the subscriptions to which UpgradeQoS does not apply, or 0.
	ExemptID uint32
	// OverrideMaxOnline keeps all offline messages when the session comes
	// online, whatever MaxOnline says (override_max_online_messages).
	OverrideMaxOnline bool
	// RetryInterval is the time after which an unacknowledged packet is sent again on the
	// open connection; 0 never does (MQTT 5 forbids it [MQTT-4.4.0-1]).
	RetryInterval time.Duration
}

// FixLimits gives a session its own limits, which are not automatic and do not follow the settings. A nil argument changes nothing.
func (o *Options) FixLimits(online, offline *int) {
	if online != nil {
		o.MaxOnline, o.HasAutoOnline = *online, false
	}
	if offline != nil {
		o.MaxOffline, o.HasAutoOffline = *offline, false
		o.HasLiveOfflineCount = false
	}
}

// LimitSource says who has chosen the limit for a client's messages in flight.
type LimitSource byte

// The values of LimitSource.
const (
	// LimitSetting is max_inflight_messages, from the operator.
	LimitSetting LimitSource = iota
	// LimitDefault is the default of that setting. It gives way to the fixed windows of groups.
	LimitDefault
	// LimitPlugin is a plugin's value for that setting.
	LimitPlugin
	// LimitClient is the Receive Maximum of an MQTT 5 client.
	LimitClient
	// LimitReceiveMax is the setting receive_max_client.
	LimitReceiveMax
)

// shareOptions returns a pointer to o, the one of the last call if the options are the same: most
// clients have those of the configuration.
func (m *Manager) shareOptions(o Options) *Options {
	if last := m.lastOptions.Load(); last != nil && *last == o {
		return last
	}
	own := new(o)
	m.lastOptions.Store(own)
	return own
}

// setOptions applies the options of a registration. The caller has locked q.mu, and no message
// that is on disk waits in memory.
func (q *Queue) setOptions(o Options) {
	if q.id.Has(message.Configured) {
		o = q.m.cfg.Settings.ConfiguredOptions(q.id, o)
	}
	q.opts = q.m.shareOptions(o)
	q.inflight.setLimits(o, q.stored)
	if order := orderOf(o); order != q.backlog.order {
		q.backlog.order = order
		q.backlog.rewind()
	}
}

// Standalone is the LiveSettings, Observer, Cluster, Wills and Failover of a Manager that has been given none: there are no limits, and no
// other nodes. A type that differs in a few answers embeds it.
type Standalone struct{}

// QueueOptions implements LiveSettings.
func (Standalone) QueueOptions() Options { return Options{MaxOnline: -1, MaxOffline: -1} }

// ConfiguredOptions implements LiveSettings.
func (Standalone) ConfiguredOptions(_ message.SessionID, o Options) Options { return o }

// IsOnlineOnly implements LiveSettings.
func (Standalone) IsOnlineOnly(string) bool { return false }

// RefusesWhenFull implements LiveSettings.
func (Standalone) RefusesWhenFull() bool { return false }

// OnStored implements Observer.
func (Standalone) OnStored(message.SessionID, *message.Message, byte) {}

// OnDropped implements Observer.
func (Standalone) OnDropped(message.SessionID, *message.Message, byte, string) {}

// OnExpired implements Observer.
func (Standalone) OnExpired(message.SessionID, []message.Subscription) {}

// HasMoved implements Cluster.
func (Standalone) HasMoved(message.SessionID) bool { return false }

// ExpireSession implements Cluster.
func (Standalone) ExpireSession(message.SessionID, message.Epoch) ([]message.Subscription, bool) {
	return nil, true
}

// Publish implements Wills. Without a router, a will has no destination.
func (Standalone) Publish(_ message.SessionID, _ Will, done func(error)) { done(nil) }

// HasLatestState implements Failover.
func (Standalone) HasLatestState(message.SessionID, bool) bool { return true }

// HadSplitBrain implements Failover.
func (Standalone) HadSplitBrain(message.SessionID) bool { return false }

// WasFetched implements Failover.
func (Standalone) WasFetched(ticket.ID) bool { return false }
