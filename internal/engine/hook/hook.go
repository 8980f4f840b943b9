// Package hook calls plugins when clients connect, publish, subscribe and disconnect. Authentication, ACLs,
// webhooks, scripts and bridges attach here under VerneMQ's hook names, so package session does not depend on any
// of them.
//
// A plugin is a value that implements one or more of the interfaces that are named after the hooks, such as
// AuthOnRegister and OnPublish. A Registry holds the plugins in order, and a Chain calls them for the sessions of
// one listener. For hooks that decide or change something, the plugins are called until one returns OK or Refuse.
// For all other hooks, every plugin is called. If a plugin panics or returns an invalid modifier, the operation is
// refused, and the error is logged and counted under the plugin's name.
package hook

import (
	"context"
	"errors"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Point names one hook.
type Point uint8

// The hooks. VerneMQ has separate hooks with the suffix _m5 for MQTT 5; here
// Client.Version distinguishes them.
const (
	PointAuthOnRegister Point = iota
	PointAuthOnPublish
	PointAuthOnSubscribe
	PointOnRegister
	PointOnPublish
	PointOnSubscribe
	PointOnUnsubscribe
	PointOnDeliver
	PointOnAuth
	PointOnOfflineMessage
	PointOnMessageDrop
	PointOnClientWakeup
	PointOnClientOffline
	PointOnClientGone
	PointOnSessionExpired
	PointOnTopicUnsubscribed
	numPoints
)

// pointNames are VerneMQ's, in the order of the constants.
var pointNames = [numPoints]string{
	"auth_on_register", "auth_on_publish", "auth_on_subscribe",
	"on_register", "on_publish", "on_subscribe", "on_unsubscribe", "on_deliver", "on_auth",
	"on_offline_message", "on_message_drop",
	"on_client_wakeup", "on_client_offline", "on_client_gone", "on_session_expired", "on_topic_unsubscribed",
}

// String returns VerneMQ's name of the hook.
func (p Point) String() string {
	if p < numPoints {
		return pointNames[p]
	}
	return fmt.Sprintf("hook %d", uint8(p))
}

// ParsePoint finds a hook by VerneMQ's name; the _m5 variants name the same
// hook.
func ParsePoint(name string) (Point, bool) {
	for p, n := range pointNames {
		if name == n || name == n+"_m5" {
			return Point(p), true
		}
	}
	return 0, false
}

// Verdict is the kind of a Result.
type Verdict uint8

// The verdicts. With Next, the zero value, the next plugin decides.
const (
	Next Verdict = iota
	OK
	Refuse
	// Consume acknowledges a message without routing it. Only an Interceptor returns it.
	Consume
)

// String returns the verdict as webhooks and scripts write it.
func (v Verdict) String() string {
	switch v {
	case Next:
		return "next"
	case OK:
		return "ok"
	case Refuse:
		return "error"
	case Consume:
		return "consume"
	}
	return fmt.Sprintf("verdict %d", uint8(v))
}

// Result is the decision of a plugin or of the chain.
type Result struct {
	Verdict Verdict
	// Reason is the reason code for the client, 0x80 or above for a refusal. 3.x
	// clients get packet.ConnackV3 of it.
	Reason packet.Reason
	// Text is the Reason String for MQTT 5 clients; it is also logged. It must not
	// contain a credential.
	Text string
	// Cause is the reason for the log, in more detail than the client may get: "unknown
	// user", "wrong password". With Next it is used if no plugin decides. It must not
	// contain a credential.
	Cause string
	// ServerReference is another server for an MQTT 5 client that is refused with
	// 0x9C or 0x9D.
	ServerReference string
	// Undecided: a plugin has failed, or lacks something that it needs for a decision. A new
	// operation is refused as usual, but an existing subscription must not be removed for it.
	Undecided bool
	// V3 applies to the refusal of a PUBLISH.
	V3 V3Refusal
}

// Allowed reports whether the operation is allowed. A Chain never returns Next,
// so all its other results are refusals.
func (r Result) Allowed() bool { return r.Verdict == OK }

// Because returns r with its Cause.
func (r Result) Because(cause string) Result {
	r.Cause = cause
	return r
}

// AsUndecided returns r with Undecided set.
func (r Result) AsUndecided() Result {
	r.Undecided = true
	return r
}

// Allow allows the operation.
func Allow() Result { return allowed }

// allowed is the result of Allow. A variable is faster to return than a literal, because the processor stalls when
// it copies a struct right after it has written a single byte of it.
var allowed = Result{Verdict: OK}

// Pass leaves the decision to the next plugin.
func Pass() Result { return Result{} }

// Deny refuses the operation. A reason below 0x80, which is not an error in MQTT,
// becomes 0x87, not authorized.
func Deny(reason packet.Reason, text string) Result {
	if reason < 0x80 {
		reason = packet.NotAuthorized
	}
	return Result{Verdict: Refuse, Reason: reason, Text: text}
}

// DenyCredentials refuses a CONNECT because of its user name or password, with
// return code 4 for 3.x clients and 0x86 for MQTT 5.
func DenyCredentials() Result { return Deny(packet.BadUserNameOrPassword, "") }

// The interfaces that plugins implement, one for each hook. Requests are read-only,
// and valid only during the call. Plugins change them by returning modifiers, which
// have an effect only with OK. Many goroutines call a plugin. The ctx of the auth
// hooks ends with the connection.

// AuthOnRegister decides whether a client may connect.
type AuthOnRegister interface {
	AuthOnRegister(ctx context.Context, r *Register) (*RegisterModifiers, Result)
}

// AuthOnStranger is implemented by plugins that check passwords. It refuses a client
// with a user name that no plugin knows. Answer and duration are those for a wrong
// password, so that clients cannot find out which names exist.
type AuthOnStranger interface {
	AuthOnStranger(ctx context.Context, r *Register) Result
}

// AuthOnPublish decides whether a message, or a will, may be published.
type AuthOnPublish interface {
	AuthOnPublish(ctx context.Context, p *Publish) (*PublishModifiers, Result)
}

// AuthOnSubscribe decides about the filters of one SUBSCRIBE.
type AuthOnSubscribe interface {
	AuthOnSubscribe(ctx context.Context, s *Subscribe) (*SubscribeModifiers, Result)
}

// OnAuth makes one step of enhanced authentication. A plugin passes if it does not
// know the method.
type OnAuth interface {
	OnAuth(ctx context.Context, a *Auth) (AuthAnswer, Result)
}

// OnDeliver may change a message before it is sent to a client. It cannot keep the
// message back, because its publisher has an acknowledgement. After a refusal or an
// error the message is sent unchanged.
type OnDeliver interface {
	OnDeliver(ctx context.Context, d *Deliver) (*DeliverModifiers, Result)
}

// OnUnsubscribe may replace the filters of an UNSUBSCRIBE with any number of others, as
// auth_on_subscribe did. After a refusal they stay unchanged.
type OnUnsubscribe interface {
	OnUnsubscribe(ctx context.Context, u *Unsubscribe) (filters []string, r Result)
}

// OnRegister is called for each connected client.
type OnRegister interface{ OnRegister(r *Register) }

// OnPublish is called for each accepted message, after the modifiers, and for each
// published will.
type OnPublish interface{ OnPublish(p *Publish) }

// OnSubscribe is called for each SUBSCRIBE after its SUBACK was decided.
type OnSubscribe interface{ OnSubscribe(s *Subscribe) }

// OnOfflineMessage is called for each message queued for an offline session.
type OnOfflineMessage interface{ OnOfflineMessage(m *Message) }

// OnMessageDrop is called for each message that a limit or an expiry dropped.
type OnMessageDrop interface{ OnMessageDrop(m *Message) }

// OnClientWakeup is called when a connection has been attached to its session.
type OnClientWakeup interface{ OnClientWakeup(id message.SessionID) }

// OnClientOffline is called when the connection of a durable session has ended.
type OnClientOffline interface{ OnClientOffline(id message.SessionID) }

// OnClientGone is called when the connection of a clean session has ended.
type OnClientGone interface{ OnClientGone(id message.SessionID) }

// OnSessionExpired is called when a durable session was deleted by its expiry.
type OnSessionExpired interface{ OnSessionExpired(id message.SessionID) }

// OnTopicUnsubscribed is called for filters that were removed by UNSUBSCRIBE, by a
// clean start, or with their session.
type OnTopicUnsubscribed interface {
	OnTopicUnsubscribed(id message.SessionID, filters []string)
}

// Prompt is implemented by plugins whose hooks answer from memory. The hooks of all
// other plugins may wait for a script or for another host.
type Prompt interface{ Prompt() }

// Waits is implemented by plugins of which only some hooks wait.
type Waits interface{ Waits(p Point) bool }

// TryAuthOnPublish is implemented by plugins that usually answer auth_on_publish from memory, but sometimes have to
// wait. The chain calls it first. If it returns false, the chain calls AuthOnPublish and assumes that it waits,
// regardless of Prompt and Waits.
type TryAuthOnPublish interface {
	// TryAuthOnPublish returns the answer of AuthOnPublish if that is possible without waiting.
	TryAuthOnPublish(p *Publish) (m *PublishModifiers, r Result, answered bool)
}

// ErrUndecided is the error if the plugins cannot decide about an existing subscription.
var ErrUndecided = errors.New("the client's permissions cannot be determined at the moment")

// Renewer is implemented by plugins that keep the rights of clients in memory. It is called
// when an operator has a client authorized again.
type Renewer interface {
	// Renew reads the rights of a client again. Those of a client without a connection are kept
	// until ctx ends. After an error the former rights stay.
	Renew(ctx context.Context, c *Client) error
}

// DecidesByTopic is implemented by plugins whose AuthOnPublish looks only at the client and the topic, has no effect, and returns no
// modifiers. If all plugins of a chain do, a burst of messages with one topic needs one call.
type DecidesByTopic interface{ DecidesByTopic() }

// Selective is implemented by plugins whose hooks depend on endpoints or scripts that are
// registered while the broker runs. An unused hook costs nothing.
type Selective interface {
	// Uses reports whether the plugin is called at the hook. The Registry calls it in Attach
	// and Refresh.
	Uses(p Point) bool
}

// Permit is a plugin that allows everything, for listeners without checks and for tests.
type Permit struct{}

// Prompt implements the interface of that name.
func (Permit) Prompt() {}

// AuthOnRegister allows every client.
func (Permit) AuthOnRegister(context.Context, *Register) (*RegisterModifiers, Result) {
	return nil, Allow()
}

// AuthOnPublish allows every message.
func (Permit) AuthOnPublish(context.Context, *Publish) (*PublishModifiers, Result) {
	return nil, Allow()
}

// AuthOnSubscribe allows every filter.
func (Permit) AuthOnSubscribe(context.Context, *Subscribe) (*SubscribeModifiers, Result) {
	return nil, Allow()
}
