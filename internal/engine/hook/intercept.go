package hook

import (
	"context"
	"fmt"
	"net"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file has the plugin of a program that embeds the broker. VerneMQ's hooks do not fit such a program: the first plugin
// that allows an operation ends the chain, allow_anonymous skips the chain, and no hook reports the end of each connection.

// Interceptor is called before all other plugins, whatever allow_anonymous and the listener's choice of plugins say. Bans, deny
// rules, and the passwords and rules of stored users still apply. Its methods may wait. A Registry has at most one,
// which is attached before the first client connects.
type Interceptor interface {
	ConnectInterceptor
	TopicInterceptor
	PublishInterceptor
	PacketInterceptor
	// Interests is read in Registry.Attach and Registry.Refresh.
	Interests() Interests
}

// ConnectInterceptor follows a connection from its CONNECT to its end.
type ConnectInterceptor interface {
	// InterceptConnect decides about a client. With Next, the other plugins decide. It may change r.Client and r.KeepAlive.
	InterceptConnect(r *Register) Result
	// ConfirmConnect is called for an authenticated client. It may make the same changes, and may still refuse the client.
	ConfirmConnect(r *Register) Result
	// OnSessionOpened is called before CONNACK, with the subscriptions that the session already has. The session is
	// locked, so that the calls for one client id are in order. It must not wait.
	OnSessionOpened(c *Client, subs []message.Subscription)
	// OnConnectionEnd is called once for each Transport, after its socket was closed.
	OnConnectionEnd(t *Transport, e End)
}

// TopicInterceptor decides about topics, and follows the subscriptions of a connection.
type TopicInterceptor interface {
	// MayAccess is called with AsksInterceptor, for each PUBLISH, will, filter and delivery. c has a Transport.
	MayAccess(c *Client, topic string, isWrite bool) bool
	// ChangeSubscribe returns a replacement for each filter of a SUBSCRIBE that is not authorized yet, or nil.
	ChangeSubscribe(s *Subscribe) []message.Subscription
	// OnSubscribed is called before SUBACK, with its reason codes, of which it may replace one failure with another. Subscriptions
	// that other plugins have added have none.
	OnSubscribed(s *Subscribe, reasons []packet.Reason)
	// ChangeUnsubscribe returns other filters for an UNSUBSCRIBE, or nil.
	ChangeUnsubscribe(u *Unsubscribe) []string
	// OnUnsubscribed is called before UNSUBACK.
	OnUnsubscribed(u *Unsubscribe)
}

// PublishInterceptor follows the authorized messages of a client, except for its will.
type PublishInterceptor interface {
	// ChangePublish may change p, but not the memory to which its fields refer. It returns OK, Refuse or Consume.
	ChangePublish(p *Publish) Result
	// TrackPublish is called before a message is routed, and for a consumed one.
	TrackPublish(p *Publish, isConsumed bool) Receipt
	// ReportPublished follows each TrackPublish on the same goroutine, when the routing has begun.
	ReportPublished(c *Client)
}

// PacketInterceptor follows single packets. Interests select its calls.
type PacketInterceptor interface {
	// ReadPacket gets the bytes of each valid packet before it is handled, and returns nil or the bytes of a replacement. With
	// Refuse, the connection ends.
	ReadPacket(t *Transport, version byte, encoded []byte) ([]byte, Result)
	// OnOutput gets the bytes of whole packets that were sent. It must not keep them.
	OnOutput(t *Transport, version byte, encoded []byte)
	// OnExchangeEnd is called for a PUBACK, PUBREL or PUBCOMP of the client that has ended an exchange.
	OnExchangeEnd(c *Client, ack *packet.Ack)
	// OnWillSent is called on the node that has published a will. c has no connection.
	OnWillSent(c *Client, will *message.Message)
}

// Receipt receives the result of one message.
type Receipt interface {
	// OnRouted is called once, on any goroutine, and must not wait. isStored says that every destination has the message.
	// ack is nil unless the client waits for the acknowledgement of a stored message.
	OnRouted(isStored bool, ack HeldAck)
}

// HeldAck is an acknowledgement that waits for the Interceptor, so that the client repeats a message that a crash has kept from it.
type HeldAck interface {
	// Release must be called once. It does not wait.
	Release()
}

// TopicPolicy says who decides about publishing and subscribing.
type TopicPolicy uint8

// The policies.
const (
	AsksPlugins TopicPolicy = iota
	AllowsAllTopics
	AsksInterceptor
)

// Interests select the calls that an Interceptor gets for each message. The zero value costs nothing.
type Interests struct {
	Topics           TopicPolicy
	ChangesPublishes bool
	TracksPublishes  bool
	ReadsPackets     bool
	ReadsOutput      bool
	TracksExchanges  bool
	TracksWills      bool
}

// Transport is a connection as an Interceptor sees it.
type Transport struct {
	// Conn is nil for a client without a connection, such as a publish over HTTP. Closing it ends the connection.
	Conn     net.Conn
	Listener string
	// IsAdopted says that the program has accepted the connection itself.
	IsAdopted bool
	// Disconnect ends the connection, and does not wait. It is set before CONNECT is read, and is nil if Conn is nil.
	Disconnect func(reason packet.Reason, text string)
	// DisconnectAfterAcks is Disconnect after the acknowledgements that the client is owed, or after a second.
	DisconnectAfterAcks func(reason packet.Reason, text string)
	// IsEnding reports whether the end of the connection has begun. It is nil if Conn is nil.
	IsEnding func() bool
	// Output belongs to the writer of the connection, and has the argument of the next OnOutput.
	Output []byte
	// State belongs to the Interceptor.
	State any
}

// Ender is the side that has ended a connection.
type Ender uint8

// The sides.
const (
	EndedByNetwork Ender = iota
	EndedByClient
	EndedByBroker
)

// End describes the end of a connection.
type End struct {
	By     Ender
	Reason packet.Reason
	Cause  string
	// EndsSession says that the session has no expiry interval.
	EndsSession bool
}

// IsIntercepted reports whether the chain has an Interceptor.
func (c *Chain) IsIntercepted() bool {
	t := c.load()
	return t != nil && t.interceptor.call != nil
}

// addInterceptor completes a table.
func (t *table) addInterceptor(plugins []*plugin) {
	for _, p := range plugins {
		i, ok := p.value.(Interceptor)
		if !ok {
			continue
		}
		t.interceptor, t.interests = subscriber[Interceptor]{p, i}, i.Interests()
		if t.interests.Topics == AsksInterceptor {
			t.deliveryCheckers = append(t.deliveryCheckers, subscriber[DeliveryChecker]{p, readAccess{i}})
			t.waits[PointAuthOnSubscribe] = true
		}
	}
}

// readAccess is the DeliveryChecker of an Interceptor.
type readAccess struct{ TopicInterceptor }

// MayDeliver implements DeliveryChecker.
func (r readAccess) MayDeliver(_ context.Context, c *Client, _, topic string) bool {
	return r.MayAccess(c, topic, false)
}

// askInterceptor returns Next without an Interceptor, and a refusal after a panic.
func (c *Chain) askInterceptor(at Point, ask func(Interceptor) Result) Result {
	t := c.load()
	if t == nil || t.interceptor.call == nil {
		return Pass()
	}
	_, res := guard(c, t.interceptor, at, func(i Interceptor) (struct{}, Result) { return struct{}{}, ask(i) })
	return res
}

// interceptConnect runs one of the two steps of a CONNECT, and checks its changes.
func (c *Chain) interceptConnect(r *Register, step func(Interceptor, *Register) Result) Result {
	return c.askInterceptor(PointAuthOnRegister, func(i Interceptor) Result {
		res := step(i, r)
		if res.Verdict == Refuse {
			return res
		}
		if err := (&RegisterModifiers{SubscriberID: &r.Client.ID, Username: &r.Client.Username}).check(); err != nil {
			return c.invalid(c.load().interceptor.plugin, PointAuthOnRegister, err)
		}
		return res
	})
}

// OnSessionOpened notifies the Interceptor.
func (c *Chain) OnSessionOpened(client *Client, subs []message.Subscription) {
	c.askInterceptor(PointOnRegister, func(i Interceptor) Result { i.OnSessionOpened(client, subs); return Pass() })
}

// OnConnectionEnd notifies the Interceptor.
func (c *Chain) OnConnectionEnd(t *Transport, e End) {
	c.askInterceptor(PointOnClientOffline, func(i Interceptor) Result { i.OnConnectionEnd(t, e); return Pass() })
}

// OnSubscribed notifies the Interceptor.
func (c *Chain) OnSubscribed(s *Subscribe, reasons []packet.Reason) {
	c.askInterceptor(PointOnSubscribe, func(i Interceptor) Result { i.OnSubscribed(s, reasons); return Pass() })
}

// OnUnsubscribed notifies the Interceptor.
func (c *Chain) OnUnsubscribed(u *Unsubscribe) {
	c.askInterceptor(PointOnTopicUnsubscribed, func(i Interceptor) Result { i.OnUnsubscribed(u); return Pass() })
}

// AuthOnClientSubscribe is AuthOnSubscribe for a SUBSCRIBE that a client has just sent, which the Interceptor may change first.
// Existing subscriptions are authorized without that step, or they would be changed twice.
func (c *Chain) AuthOnClientSubscribe(ctx context.Context, s *Subscribe) Result {
	res := c.askInterceptor(PointAuthOnSubscribe, func(i Interceptor) Result {
		if err := replaceFilters(s, i.ChangeSubscribe(s)); err != nil {
			return c.invalid(c.load().interceptor.plugin, PointAuthOnSubscribe, err)
		}
		return Pass()
	})
	if res.Verdict == Refuse {
		s.Cause = res.Cause
		return res
	}
	return c.AuthOnSubscribe(ctx, s)
}

// replaceFilters applies the result of ChangeSubscribe.
func replaceFilters(s *Subscribe, subs []message.Subscription) error {
	if subs == nil {
		return nil
	}
	if len(subs) != len(s.Subscriptions) { // SUBACK answers each requested filter
		return fmt.Errorf("%d filters were replaced with %d", len(s.Subscriptions), len(subs))
	}
	var m SubscribeModifiers
	for _, sub := range subs {
		m.Topics = append(m.Topics, TopicModifier{Subscription: sub})
	}
	if err := m.check(); err != nil {
		return err
	}
	m.apply(s)
	return nil
}

// interceptSubscribe lets the Interceptor decide about filters. It keeps the refusals that s already has.
func (c *Chain) interceptSubscribe(t *table, s *Subscribe) Result {
	if t.interests.Topics == AllowsAllTopics {
		return Allow()
	}
	if s.Client.Connection == nil || s.Client.Connection.Transport == nil {
		return exhausted("the program's hooks decide only about connected clients").AsUndecided()
	}
	isAnswered := false
	res := c.askInterceptor(PointAuthOnSubscribe, func(i Interceptor) Result {
		res, reasons := Allow(), make([]packet.Reason, len(s.Subscriptions))
		copy(reasons, s.Reasons)
		for n, sub := range s.Subscriptions {
			if !i.MayAccess(&s.Client, sub.Filter, false) {
				reasons[n], res.Cause = packet.NotAuthorized, refusedByProgram
			}
		}
		s.Reasons, isAnswered = reasons, true
		return res
	})
	res.Undecided = !isAnswered // a panic must not remove an existing subscription
	return res
}

// interceptUnsubscribe lets the Interceptor replace the filters. After an error they stay unchanged.
func (c *Chain) interceptUnsubscribe(u *Unsubscribe) {
	c.askInterceptor(PointOnUnsubscribe, func(i Interceptor) Result {
		filters := i.ChangeUnsubscribe(u)
		if filters == nil {
			return Pass()
		}
		if err := checkFilters(filters); err != nil {
			return c.invalid(c.load().interceptor.plugin, PointOnUnsubscribe, err)
		}
		u.Filters = expandRewritten(u.Filters, filters)
		return Pass()
	})
}
