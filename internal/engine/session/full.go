package session

import (
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ErrFull is the reason for refusing a message because of the limit of a shared group or a queue.
var ErrFull = errors.New("a shared group or a queue is full")

// FullError is ErrFull with the destination.
type FullError struct {
	// Destination is its name for operators.
	Destination string
	// Subscription is the filter of the members if the destination is a group.
	Subscription string
	// Session is set if the destination belongs to one. Other clients must not learn its client id.
	Session message.SessionID
	// IsBehind says that the session is clean. The publisher is then never refused, and the router soon takes its message in any case.
	IsBehind bool
	// Cause may be nil.
	Cause error
}

// Error returns the text for the publisher.
func (e *FullError) Error() string {
	switch {
	case e.Cause != nil:
		return e.Cause.Error()
	case e.Session.ClientID != "":
		return "the queue of a subscriber is full; try again later"
	}
	return e.Destination + " is full; try again later"
}

// Explain returns the text for an operator.
func (e *FullError) Explain() string {
	switch {
	case e.Cause != nil:
		return e.Destination + " has no room: " + e.Cause.Error()
	case e.Session.ClientID == "":
		return e.Destination + " is full"
	}
	purge := "mqadmin queue purge " + human.ShellQuote("client-id="+e.Session.ClientID)
	if e.Session.Mountpoint != "" {
		purge += " " + human.ShellQuote("mountpoint="+e.Session.Mountpoint)
	}
	return e.Destination + " is full; to delete its messages, run: " + purge
}

// Is makes a FullError match ErrFull.
func (*FullError) Is(target error) bool { return target == ErrFull }

// Unwrap returns the cause.
func (e *FullError) Unwrap() error { return e.Cause }

// IsLackOfRoom reports whether an error refuses a message because of a limit. The loss has then been counted as loss.PublishRefused.
func IsLackOfRoom(err error) bool {
	limits := [...]error{ErrFull, ErrNoMemory, ErrRetainTooLarge, ErrRetainFull}
	return slices.ContainsFunc(limits[:], func(limit error) bool { return errors.Is(err, limit) })
}
