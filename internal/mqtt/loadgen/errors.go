package loadgen

import (
	"errors"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

var (
	// ErrMisbehaved is returned when a broker breaks the protocol, or changes a message.
	ErrMisbehaved = errors.New("the broker misbehaved")
	// ErrStalled is returned when a flow has made no progress for Config.Patience.
	ErrStalled = errors.New("no message was acknowledged or received")
	// ErrUnreachable is returned when a connection fails before CONNACK.
	ErrUnreachable = errors.New("cannot connect")
)

// RefusedError is a negative answer of a broker.
type RefusedError struct {
	Address string
	// Request is CONNECT, SUBSCRIBE or PUBLISH, and Topic the filter or topic of the last two.
	Request packet.Type
	Topic   string
	Reason  packet.Reason
}

// Error names the broker, the request and the reason.
func (e *RefusedError) Error() string {
	switch e.Request {
	case packet.TypeSubscribe:
		return fmt.Sprintf("%s refused the subscription to %s: %s", e.Address, e.Topic, e.Reason)
	case packet.TypePublish:
		return fmt.Sprintf("%s refused a message to %s: %s", e.Address, e.Topic, e.Reason)
	default:
		return fmt.Sprintf("%s refused the login: %s", e.Address, e.Reason)
	}
}

// IsDenied reports whether the user lacks a valid login or a permission.
func (e *RefusedError) IsDenied() bool {
	return e.Reason == packet.NotAuthorized || e.Reason == packet.BadUserNameOrPassword || e.Reason == packet.Banned
}

// isPermanent reports whether another attempt would fail in the same way.
func isPermanent(err error) bool {
	if refusal, ok := errors.AsType[*RefusedError](err); ok {
		return refusal.IsDenied() || refusal.Reason == packet.PacketTooLarge
	}
	return errors.Is(err, ErrMisbehaved)
}
