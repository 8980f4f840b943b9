package session

import (
	"cmp"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Settings can be changed while the broker runs. Each connection copies them at CONNECT. The names
// in comments are those of VerneMQ's settings.
type Settings struct {
	// CONNECT.
	AllowAnonymous      bool          // allow_anonymous
	ConnectTimeout      time.Duration // mqtt_connect_timeout
	MaxClientIDSize     int           // max_client_id_size
	MaxConnectSize      int           // max_connect_size, limit for the remaining length of CONNECT; 0: as MaxMessageSize
	MaxConnectRate      int           // max_connect_rate, CONNECTs of a client per minute; 0: no limit
	ConnectPause        time.Duration // max_connect_rate_pause, delay of each CONNECT beyond that rate
	PersistentExpiry    uint32        // persistent_client_expiration in seconds; message.NeverExpires
	MaxSessionExpiry    uint32        // max_session_expiry in seconds; 0: no limit
	ServerKeepAlive     uint16        // max_keepalive, for MQTT 5 clients; 0: no limit
	MinUploadRate       int           // min_upload_rate, bytes per second
	ResponseInformation string        // response_information, with the placeholders %c, %u and %m
	AuthMethods         []string      // authentication_methods; others are refused with 0x8C
	AuthMaxRounds       int           // authentication_max_rounds

	// Connection storms. Changes apply at once.
	MaxConcurrentConnects int           // max_concurrent_connects; 0: no limit
	MaxConnectWait        time.Duration // max_connect_wait

	// Packets from the client.
	MaxMessageSize           int           // max_message_size, limit for the remaining length of all packets; 0: only the protocol's limit
	MaxMessageRate           int           // max_message_rate, PUBLISHes per second; 0: no limit
	MaxUserMessageRate       int           // max_message_rate_per_user, for all clients of a user together; 0: no limit
	OverflowWait             time.Duration // how long a PUBLISH waits for room
	DelayedPublish           bool          // delayed_publish
	MaxPublishDelay          time.Duration // max_publish_delay
	MaxPendingAcks           int           // max_incoming_inflight, waiting acknowledgements to an MQTT 3 client
	ReceiveMaxBroker         int           // receive_max_broker, the same for MQTT 5
	TopicAliasMaxBroker      int           // topic_alias_max_broker
	TopicMaxDepth            int           // topic_max_depth
	MaxSubscriptions         int           // max_subscriptions_per_client; 0: no limit
	MaxJobErrorSize          int           // max_job_error_size; 0: the errors are discarded
	DisconnectUnauthorizedV3 bool          // disconnect_on_unauthorized_publish_v3
	OriginTopics             FilterSet     // origin_properties; changes apply at once

	// Messages to the client.
	queue.Options                         // for MQTT 3; conn.openQueue changes some of them for MQTT 5. Their Mode is not used
	ReceiveMaxClient    int               // receive_max_client, limits Options.MaxInflight for MQTT 5
	TopicAliasMaxClient int               // topic_alias_max_client
	DeliverMode         queue.DeliverMode // allow_multiple_sessions, queue_deliver_mode
	SharePolicy         string            // replaces shared_subscription_policy if a plugin has set it

	// Changed permissions.
	ReauthorizeOnResume bool          // reauthorize_on_resume
	ReserveSessions     bool          // reserve_sessions
	MaxSuspension       time.Duration // max_subscription_suspension; 0: no limit

	AllowWideSubscriptions bool // allow_wide_subscriptions

	// Wills.
	MaxLastWillDelay       time.Duration // max_last_will_delay; negative: no limit
	SuppressWillOnTakeover bool          // suppress_lwt_on_session_takeover

	// Operations without a quorum: allow_…_during_netsplit.
	AllowRegister, AllowPublish, AllowSubscribe, AllowUnsubscribe bool
	// ownRights override the last three for one client.
	ownRights netsplitRights
	// needsMajority is set by RequireMajority.
	needsMajority bool

	// Log.
	LogConnections     bool // log.clients.connections
	LogClientsLimit    int  // log.clients.limit, lines per minute; 0: no limit
	KeepAliveAsWarning bool // logging.keepalive_as_warning
}

// setIfPresent copies *v to *dst unless v is nil.
func setIfPresent[T any](dst, v *T) {
	if v != nil {
		*dst = *v
	}
}

// withModifiers returns the settings with the changes that plugins have made for one client. m may be nil.
func (s *Settings) withModifiers(m *hook.RegisterModifiers) *Settings {
	if m == nil {
		return s
	}
	own := *s
	own.AllowRegister = s.allowsAlone(m.AllowRegister, s.AllowRegister)
	own.ownRights = netsplitRights{publish: m.AllowPublish, subscribe: m.AllowSubscribe, unsubscribe: m.AllowUnsubscribe}
	setIfPresent(&own.MaxMessageSize, m.MaxMessageSize)
	setIfPresent(&own.MaxMessageRate, m.MaxMessageRate)
	if m.MaxInflightMessages != nil {
		own.MaxInflight, own.LimitSource = *m.MaxInflightMessages, queue.LimitPlugin
	}
	setIfPresent(&own.RetryInterval, m.RetryInterval)
	setIfPresent(&own.UpgradeQoS, m.UpgradeQoS)
	own.FixLimits(m.MaxOnlineMessages, m.MaxOfflineMessages)
	setIfPresent(&own.SharePolicy, m.SharedSubscriptionPolicy)
	if m.QueueType != nil {
		own.LIFO = *m.QueueType == "lifo"
	}
	own.DeliverMode = modifyDeliverMode(own.DeliverMode, m)
	return &own
}

// modifyDeliverMode applies the modifiers allow_multiple_sessions and queue_deliver_mode.
func modifyDeliverMode(mode queue.DeliverMode, m *hook.RegisterModifiers) queue.DeliverMode {
	isShared := mode != queue.Exclusive
	setIfPresent(&isShared, m.AllowMultipleSessions)
	switch {
	case !isShared:
		return queue.Exclusive
	case m.QueueDeliverMode == nil && mode == queue.Balance, m.QueueDeliverMode != nil && *m.QueueDeliverMode == "balance":
		return queue.Balance
	}
	return queue.Fanout
}

// netsplitRights has the netsplit settings that a plugin has chosen for one client. Where a field is nil, the client follows the
// node's current setting, not that of its CONNECT: the other nodes take over from a silent node at once if it says that it does
// not serve alone, so no older connection may continue there.
type netsplitRights struct{ publish, subscribe, unsubscribe *bool }

func (m *Manager) mayPublishAlone(s *Settings) bool {
	now := m.cfg.Settings()
	return now.allowsAlone(s.ownRights.publish, now.AllowPublish)
}

func (c *conn) mayPublishAlone() bool { return c.m.mayPublishAlone(c.settings) }

func (c *conn) maySubscribeAlone() bool {
	now := c.m.cfg.Settings()
	return now.allowsAlone(c.settings.ownRights.subscribe, now.AllowSubscribe)
}

func (c *conn) mayUnsubscribeAlone() bool {
	now := c.m.cfg.Settings()
	return now.allowsAlone(c.settings.ownRights.unsubscribe, now.AllowUnsubscribe)
}

// RequireMajority returns a copy of the settings that permits nothing without a majority, even if a plugin does.
func (s *Settings) RequireMajority() *Settings {
	strict := *s
	strict.AllowRegister, strict.AllowPublish = false, false
	strict.AllowSubscribe, strict.AllowUnsubscribe = false, false
	strict.needsMajority = true
	return &strict
}

// allowsAlone chooses between the right that a plugin has given to a client, which may be nil, and the setting of the node.
func (s *Settings) allowsAlone(own *bool, ofNode bool) bool {
	if own != nil && !s.needsMajority {
		return *own
	}
	return ofNode
}

// Traits are the ways in which a connection within the process differs from that of a network client, whose Traits are zero. The code
// that creates a built-in client chooses them, and this package knows only the traits. Those of its session are in message.Trait.
type Traits struct {
	// IsTrusted is set for every connection within the process, and the other traits require it. No plugin authenticates such a client,
	// and bans, quotas and the limits for clients do not apply. It may use a reserved client id. A message that has expired in its window
	// arrives with an expiry interval of 0, so that the client can drop it.
	IsTrusted bool
	// IsMovable says that the client can continue on another node, as a network client can.
	IsMovable bool
	// StaysOffline keeps the session on this node while its queue behaves as if there were no connection. So no message is in flight
	// while the client cannot pass it on.
	StaysOffline bool
	// ResetsInFlight discards the state of QoS 2 in both directions first, see queue.Queue.ResetInFlight.
	ResetsInFlight bool
	// IsObserver says that the client only watches messages, see queue.Options.IsObserver.
	IsObserver bool
	// IsUnlogged keeps the connects and disconnects of the client out of the events and the log.
	IsUnlogged bool
	// AcksOutOfOrder lets the client's messages pass those of its earlier ones that wait for room, see parking. Their acknowledgements
	// are written as soon as they are complete. The listener must have only one connection.
	AcksOutOfOrder bool

	// FindReceipt, unless nil, returns the receipt for the QoS 2 PUBLISH with a packet identifier. The client has chosen the job ID in it.
	FindReceipt func(packetID uint16) *Receipt
	// OnSend, unless nil, is called before each PUBLISH is sent. It may keep the message, and must not wait. Only the limits in bytes
	// apply to the queue of such a connection.
	OnSend func(m *message.Message)
	// Receiver, unless nil, gets the messages instead of the socket. The connection is then not counted as a client.
	Receiver JobReceiver

	parking parking // used only with AcksOutOfOrder
}

// JobReceiver gets the jobs of a session with message.ReportsResults without their encoding, all at QoS 1. It ends them with
// queue.Attachment.EndJobs. Package worker implements it.
type JobReceiver interface {
	// OnAttached is called before CONNACK.
	OnAttached(*queue.Attachment)
	// OnJob replaces a PUBLISH. It may keep the message, but not o, and must not wait for the work.
	OnJob(o *queue.Out)
}

// adjustSettings returns the settings for a connection with these traits. For a network client, that is s itself.
func (t *Traits) adjustSettings(s *Settings) *Settings {
	if !t.IsTrusted {
		return s
	}
	own := *s
	own.AllowAnonymous, own.DeliverMode = true, queue.Exclusive
	own.MaxClientIDSize, own.MaxConnectSize = 0, 0
	own.MaxConnectRate, own.ServerKeepAlive = 0, 0
	own.MaxMessageSize, own.MaxSubscriptions = 0, 0
	own.MaxMessageRate, own.MaxUserMessageRate = 0, 0
	own.ReceiveMaxBroker, own.ReceiveMaxClient = 0, 0
	own.IsObserver, own.LIFO = t.IsObserver, own.LIFO && !t.IsObserver
	if t.OnSend != nil {
		own.FixLimits(new(-1), new(-1))
		own.LIFO = false
	}
	if t.Receiver != nil {
		own.UpgradeQoS, own.LIFO = true, false
		own.MaxInflightBytes = cmp.Or(own.MaxInflightBytes, own.MaxOnlineBytes)
	}
	return &own
}

// attach attaches c to its queue, with the steps that the traits add before and after.
func (t *Traits) attach(c *conn, q *queue.Queue) (*queue.Attachment, error) {
	if t.ResetsInFlight {
		if err := q.ResetInFlight(); err != nil {
			return nil, err
		}
	}
	att, err := q.Attach(c)
	if err == nil && t.StaysOffline {
		att.Detach(queue.DetachOptions{Expiry: c.expiry, Reason: "the bridge is not connected to its remote broker"})
	}
	if err == nil && t.Receiver != nil {
		t.Receiver.OnAttached(att)
	}
	return att, err
}
