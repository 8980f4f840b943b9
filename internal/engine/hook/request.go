package hook

import (
	"crypto/x509"
	"net/netip"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Connection describes the network connection of a client. All hook calls of a
// connection share one value, which never changes.
type Connection struct {
	// Peer is the address of the client, from the PROXY protocol or
	// X-Forwarded-For if the listener uses these. It is invalid for unix sockets.
	Peer netip.AddrPort
	// Endpoint is nil unless the listener has forward_connection_opts, because
	// plugins pass it to other systems.
	Endpoint *Endpoint
	// Transport is nil unless the chain has an Interceptor.
	Transport *Transport
}

// Endpoint is the broker's end of a connection.
type Endpoint struct {
	// ListenerType is that of the setting listener.<type>.<name>.
	ListenerType string
	// Local is the address that accepted the connection.
	Local netip.AddrPort
	// Certificate is the verified client certificate, nil without one.
	Certificate *x509.Certificate
}

// Client is the client for which a hook is called.
type Client struct {
	ID message.SessionID
	// Username is empty when HasUsername is false.
	Username    string
	HasUsername bool
	// Version is the protocol level: 3, 4 or 5; 0 without a connection, as for
	// offline messages.
	Version byte
	// AcceptsWideFilters says that each message for the client is checked with Chain.HasReadRule. The chain then also
	// grants a filter of which the rules allow only some topics.
	AcceptsWideFilters bool
	// Connection is nil for a session without a connection.
	Connection *Connection
}

// Register is a CONNECT. The chain applies the modifiers of the plugin that answered
// OK to it.
type Register struct {
	Client      Client
	Password    []byte
	HasPassword bool
	// HasCertifiedName says that the user name comes from the certificate or the pre-shared key of the connection.
	HasCertifiedName bool
	// Proof is set by the chain.
	Proof      message.Proof
	CleanStart bool
	// SessionExpiry is in seconds, as requested by an MQTT 5 client.
	SessionExpiry    uint32
	HasSessionExpiry bool
	// KeepAlive is in seconds. Only an Interceptor changes it.
	KeepAlive uint16
	// User are the user properties of the CONNECT.
	User []message.UserProperty
	// Method is the authentication method that the client has completed, empty
	// without one. The identity of the client is proved then: plugins that check
	// passwords must Pass, and the chain allows the client if no plugin decides.
	Method string
	// State is that of the last AuthAnswer.
	State any
	// Gone reports whether the client has closed the connection, so that a plugin need not
	// compute a hash for it. It may be nil.
	Gone func() bool
	// Connect is the packet, for the properties that have no field here. Connack is the
	// answer to it; only on_register has one.
	Connect *packet.Connect
	Connack *packet.Connack
	// Modifiers are those of the plugin, nil without any. The identity, clean start
	// and session expiry have been applied to the fields above. The limits replace
	// the settings of the session.
	Modifiers *RegisterModifiers
}

// RegisterModifiers are the changes that auth_on_register may return. Nil fields
// change nothing.
type RegisterModifiers struct {
	// SubscriberID replaces both the mountpoint and the client id.
	SubscriberID *message.SessionID
	Username     *string
	CleanStart   *bool
	// SessionExpiry in seconds (MQTT 5). CONNACK has it, too.
	SessionExpiry *uint32
	// User are user properties for the CONNACK (MQTT 5).
	User []message.UserProperty

	// CheckSubscriptions: the credential carries rights, which may be fewer than those of the user's
	// last login. The subscriptions that the session has are authorized again.
	CheckSubscriptions bool

	// The four netsplit settings, for this client.
	AllowRegister, AllowPublish, AllowSubscribe, AllowUnsubscribe *bool
	// MaxMessageSize in bytes, 0 for no limit.
	MaxMessageSize *int
	// MaxConnectionLifetime closes the connection after that time. A longer one than
	// the listener's has no effect.
	MaxConnectionLifetime *time.Duration
	// LifetimeCause is the reason of that end for the log; empty for the setting.
	LifetimeCause string
	// MaxMessageRate in PUBLISHes per second, 0 for no limit.
	MaxMessageRate      *int
	MaxInflightMessages *int
	// SharedSubscriptionPolicy as the setting of that name.
	SharedSubscriptionPolicy *string
	RetryInterval            *time.Duration
	UpgradeQoS               *bool
	// MaxOnlineMessages and MaxOfflineMessages: -1 unlimited.
	MaxOnlineMessages, MaxOfflineMessages *int
	// QueueType is fifo or lifo.
	QueueType           *string
	MaxDrainTime        *time.Duration
	MaxMsgsPerDrainStep *int
	// AllowMultipleSessions and QueueDeliverMode (fanout or balance) are the settings of these names.
	AllowMultipleSessions *bool
	QueueDeliverMode      *string
}

// Publish is a PUBLISH or a will, before or after the decision about it. The chain
// applies the modifiers to it.
type Publish struct {
	Client Client
	// Mountpoint of the message: that of the client, unless a modifier replaces it.
	Mountpoint string
	Topic      string
	// Payload is valid only during the call, and read-only.
	Payload []byte
	QoS     byte
	Retain  bool
	// PacketID is 0 unless the message is a PUBLISH of QoS 1 or 2.
	PacketID uint16
	Dup      bool
	// TopicAlias is 0 unless the PUBLISH has one. HasAliasOnly then says that it lacks the topic.
	TopicAlias   uint16
	HasAliasOnly bool
	// Will: the message is the will of a CONNECT.
	Will bool
	// Expiry is the message expiry interval in seconds (MQTT 5).
	Expiry    uint32
	HasExpiry bool
	// WillDelay is the will delay interval in seconds (MQTT 5).
	WillDelay  uint32
	Properties *message.Properties
	// Throttle is the time for which the client is not read. Only modifiers set it.
	Throttle time.Duration
	// IsTopicAllowed is set by a chain that has allowed the message for its client and topic alone; see DecidesByTopic.
	IsTopicAllowed bool
}

// PublishModifiers are the changes that auth_on_publish may return. Nil fields
// change nothing.
type PublishModifiers struct {
	Topic      *string
	Payload    *[]byte
	QoS        *byte
	Retain     *bool
	Mountpoint *string
	Throttle   *time.Duration
	PropertyModifiers
	// MessageExpiry in seconds and WillDelay in seconds.
	MessageExpiry, WillDelay *uint32
}

// PropertyModifiers are changes of the MQTT 5 properties of a message. Nil fields
// change nothing.
type PropertyModifiers struct {
	// Replace removes the properties whose field is nil. Without it, User replaces only the user
	// properties that have the same names.
	Replace         bool
	User            *[]message.UserProperty
	ContentType     *string
	PayloadFormat   *byte
	ResponseTopic   *string
	CorrelationData *[]byte
}

// Subscribe is a SUBSCRIBE, before or after the decision about it.
type Subscribe struct {
	Client Client
	// Subscriptions are the requested ones. If a plugin changes them, the chain
	// replaces the slice and leaves its elements. Those that a plugin adds follow the
	// requested ones, and have no reason code in SUBACK.
	Subscriptions []message.Subscription
	// User are the user properties of the packet.
	User []message.UserProperty
	// PacketID is 0 if existing subscriptions are authorized again.
	PacketID uint16
	// Reasons has the reason code of each subscription for SUBACK, 0x80 or above
	// for a refusal. It is nil if all are granted.
	Reasons []packet.Reason
	// Cause is the Result.Cause of the first refusal. The chain sets it.
	Cause string

	grants map[string]Grant // see GrantOf
}

// SubscribeModifiers replace the filters of a SUBSCRIBE.
type SubscribeModifiers struct {
	// Topics replace the requested filters one by one. If their number differs, the chain
	// assigns them, because SUBACK answers each requested filter [MQTT-3.8.4-6].
	Topics []TopicModifier
	// Additional are subscribed too, and have no reason code in SUBACK.
	Additional []TopicModifier
}

// TopicModifier is one filter of SubscribeModifiers.
type TopicModifier struct {
	Subscription message.Subscription
	// Refuse is the reason code of a refusal, 0x80 or above (VerneMQ's qos 128), and
	// 0 for a granted filter.
	Refuse packet.Reason
}

// Unsubscribe is an UNSUBSCRIBE. The chain replaces Filters if a plugin changes
// them.
type Unsubscribe struct {
	Client   Client
	Filters  []string
	User     []message.UserProperty
	PacketID uint16
}

// Deliver is a message before it is sent to a client.
type Deliver struct {
	Client     Client
	Topic      string
	Payload    []byte
	QoS        byte
	Retain     bool
	Properties *message.Properties
	// Expiry is the rest of the message expiry interval in seconds (MQTT 5).
	Expiry    uint32
	HasExpiry bool
	// SubscriptionIDs are the identifiers of the matching subscriptions (MQTT 5).
	SubscriptionIDs []uint32
}

// DeliverModifiers are the changes that on_deliver may return.
type DeliverModifiers struct {
	Topic   *string
	Payload *[]byte
	PropertyModifiers
}

// Auth is one step of enhanced authentication, from CONNECT or AUTH
// (MQTT 5.0 §4.12). All steps of an exchange use one value. The plugin that
// answered the first step with Continue gets the following ones.
type Auth struct {
	Client Client
	Method string
	Data   []byte
	// Reauthenticate: the exchange began with AUTH 0x19.
	Reauthenticate bool
	// User are the user properties of the packet.
	User []message.UserProperty
	// Connect is the CONNECT of a first step, for its other properties; else nil.
	Connect *packet.Connect
	// State is that of the previous AuthAnswer, nil in the first step.
	State any
	// Answer is sent to the client. The chain sets it.
	Answer AuthAnswer

	owner *plugin // the plugin that answered Continue
}

// AuthAnswer is the answer of a plugin to a step of enhanced authentication.
type AuthAnswer struct {
	// Continue: another step follows (0x18). Otherwise the client is authenticated.
	Continue bool
	Data     []byte
	User     []message.UserProperty
	// Username is the authenticated name, which replaces that of CONNECT; may be
	// empty.
	Username string
	// State is passed to the plugin with the next step, and with Register at the end.
	State any
	// MaxConnectionLifetime and LifetimeCause are those of RegisterModifiers. After a
	// re-authentication they replace the former ones, and the time starts anew; 0 is no limit.
	MaxConnectionLifetime *time.Duration
	LifetimeCause         string
	// CheckSubscriptions is that of RegisterModifiers, for a re-authentication.
	CheckSubscriptions bool
}

// Message is the argument of the notifications about single messages.
type Message struct {
	Session message.SessionID
	Message *message.Message
	QoS     byte
	// Reason of a drop, such as "queue_full" or "expired". Offline messages have none.
	Reason string
}
