package broker

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file has the ways in which the program that embeds the broker uses a session. Each method serves one connection, which the end of
// its ctx closes. It returns nil when it has disconnected as planned. After an error the session stays, and the caller may continue it.

// A handler works on one message at a time, so a member of a group takes only a few jobs in advance.
const (
	inlineWindow    = 256
	inlineJobWindow = 8
)

// InlineSession is a durable session of the program.
type InlineSession struct {
	Name string
	// Handle is called for one message at a time, and may keep it.
	Handle func(InlineMessage) InlineOutcome
	// Closing is closed when the program stops. The session keeps the messages that Handle has not got.
	Closing <-chan struct{}
}

// InlineMessage is a message for the program.
type InlineMessage struct {
	// Packet belongs to the receiver. Original has what a PUBLISH does not tell, and must not be changed.
	Packet   *packet.Publish
	Original *message.Message
}

// InlineOutcome says what the program has done with a message.
type InlineOutcome uint8

// The outcomes.
const (
	InlineHandled InlineOutcome = iota
	// InlineRefused is a failed attempt of a job. Any other message of QoS 1 or 2 moves to the session message.InlineFailed.
	InlineRefused
	// InlinePostponed leaves the message and all later ones in the queue, and ends the connection with an error.
	InlinePostponed
)

// InlineSubscription is a session with one filter.
type InlineSubscription struct {
	InlineSession
	Filter string
	// IsNew says that the subscription has to be made even if the session exists, so that it gets the retained messages.
	IsNew bool
	// OnSubscribed is called when the subscription is in effect.
	OnSubscribed func()
	// Ending is closed to end the subscription and delete the session. Handle still gets the messages that are queued.
	Ending <-chan struct{}
	// OnUnsubscribed is called after that, when no new message matches. It does not wait for Handle.
	OnUnsubscribed func()
}

// Run serves a session with one filter.
func (in *Inline) Run(ctx context.Context, s InlineSubscription) error {
	in.AwaitCurrent(ctx)
	if err := in.local.checkReady(); err != nil {
		return err
	}
	if cause := in.router.ExplainClosedGroup(message.SessionID{}, s.Filter); cause != "" {
		return errors.New(cause)
	}
	window := uint16(inlineWindow)
	if topic.IsShared(s.Filter) {
		window = inlineJobWindow
	}
	c, err := in.connect(ctx, s.InlineSession, window, false)
	if err != nil {
		return err
	}
	defer c.close()
	c.onSubscribed, c.isMember = s.OnSubscribed, topic.IsShared(s.Filter)
	if c.isResumed && !s.IsNew && len(in.ListSubscriptions(s.Name)) > 0 {
		s.OnSubscribed()
	} else if err := c.Send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{newInlineSubscription(s.Filter, 0)}}); err != nil {
		return err
	}
	c.isSpent = func() bool { return isClosed(s.Ending) }
	return c.serve(ctx, c.awaitClosing, func(ctx context.Context) bool {
		select {
		case <-s.Ending:
		case <-ctx.Done():
			return false
		}
		err := in.Unsubscribe(ctx, s.Name, s.Filter)
		s.OnUnsubscribed()
		return err != nil || c.awaitEmpty(ctx)
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// RunCommon serves a session whose filters the caller changes with Subscribe and Unsubscribe. It calls onConnected before the first
// message, with a function that returns at least the number of messages that Handle has not finished.
// If isSpent returns true after Closing, it deletes the session.
func (in *Inline) RunCommon(ctx context.Context, s InlineSession, onConnected func(countQueued func() int), isSpent func() bool) error {
	in.AwaitCurrent(ctx)
	if err := in.local.checkReady(); err != nil {
		return err
	}
	c, err := in.connect(ctx, s, inlineWindow, false)
	if err != nil {
		return err
	}
	defer c.close()
	onConnected(c.countQueued)
	c.isSpent = func() bool { return isClosed(s.Closing) && isSpent() }
	return c.serve(ctx, c.awaitClosing)
}

// Open creates a session without subscriptions for Keep, or brings it to this node.
func (in *Inline) Open(ctx context.Context, name string) error {
	c, err := in.connect(ctx, InlineSession{Name: name}, inlineWindow, true)
	if err != nil {
		return err
	}
	defer c.close()
	return c.serve(ctx, func(context.Context) bool { return true })
}

// Drain passes on the messages of a session, and then deletes it. filter is the subscription that the session has or had, which Drain
// removes first. It is empty for a session of Open. onCaughtUp is called when only the messages of unreachable nodes are missing.
func (in *Inline) Drain(ctx context.Context, s InlineSession, filter string, onCaughtUp func()) error {
	c, err := in.connect(ctx, s, inlineWindow, false)
	if err != nil {
		return err
	}
	defer c.close()
	if filter != "" {
		if err := in.Unsubscribe(ctx, s.Name, filter); err != nil {
			return err
		}
	}
	var drained latch.Latch
	c.isSpent = drained.IsClosed
	return c.serve(ctx, c.awaitClosing, func(ctx context.Context) bool {
		catchUp := func() {
			if c.awaitEmpty(ctx) {
				onCaughtUp()
			}
		}
		if filter == "" {
			catchUp()
		} else if !in.cluster.CollectMessages(ctx, in.nameSession(s.Name), catchUp) {
			return false
		}
		if !c.awaitEmpty(ctx) {
			return false
		}
		drained.Close()
		return true
	})
}

// awaitClosing waits for Closing, and gives the handler some time for its queue, because messages of QoS 0 are not stored. It
// returns false if ctx ends first.
func (c *inlineClient) awaitClosing(ctx context.Context) bool {
	select {
	case <-c.Closing:
	case <-ctx.Done():
		return false
	}
	draining, cancel := context.WithTimeout(ctx, c.in.cfg.Duration("shutdown_timeout")/6)
	defer cancel()
	c.awaitEmpty(draining)
	return ctx.Err() == nil
}

// awaitEmpty returns false if ctx has ended, because the queue may then have left the node.
func (c *inlineClient) awaitEmpty(ctx context.Context) bool {
	return cadence.Await(ctx, inlinePoll, func() bool { return c.countQueued() == 0 }) && ctx.Err() == nil
}
