package session

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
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
