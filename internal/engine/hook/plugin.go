package hook

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
