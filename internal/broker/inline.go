package broker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file lets the program that embeds the broker publish and subscribe.

const (
	// inlineExpiry is how long the session of a subscription keeps its messages while the node restarts, in seconds.
	inlineExpiry = 600
	// A handler works on one message at a time, so a member of a group takes only a few jobs in advance.
	inlineWindow    = 256
	inlineJobWindow = 8
	inlinePoll      = 5 * time.Millisecond
)

// ErrSuspended is returned for a built-in member of a group, or a subscription of the program, while the node accepts no new clients.
var ErrSuspended = errors.New("the node accepts no new clients, because it is cordoned, or is joining or leaving a cluster")

// PublishInline publishes without authorization, and returns when every destination has the message.
func (b *Broker) PublishInline(ctx context.Context, clientID string, p *packet.Publish) error {
	if b.cfg.IsWitness() {
		return newWitnessError(b.name)
	}
	return b.sessions.PublishAs(ctx, message.SessionID{ClientID: clientID}, p, false)
}

// InlineSubscription is a durable session of the program with one filter.
type InlineSubscription struct {
	// Name identifies the session among those of this node, also after a restart.
	Name   string
	Filter string
	// IsNew says that the subscription has to be made even if the session exists, so that it gets the retained messages.
	IsNew bool
	// OnSubscribed is called when the subscription is in effect.
	OnSubscribed func()
	// Handle reports whether it has handled a message. It may keep the packet.
	Handle func(*packet.Publish) bool
	// Ending is closed to end the subscription. Handle still gets the messages that are queued.
	Ending <-chan struct{}
	// OnUnsubscribed is called after that, when no new message matches. It does not wait for Handle.
	OnUnsubscribed func()
}

// RunInline serves a subscription on one connection. It returns nil when the subscription has ended and its session is
// deleted. After an error the session stays, and the caller may continue it. The end of ctx closes the connection.
func (b *Broker) RunInline(ctx context.Context, s InlineSubscription) error {
	cadence.Await(ctx, inlinePoll, func() bool { return b.cfg.IsWitness() || !bridgeHost{b}.IsCatchingUp() })
	if err := b.checkReadyForWorkers(); err != nil {
		return err
	}
	if cause := b.router.ExplainClosedGroup(message.SessionID{}, s.Filter); cause != "" {
		return errors.New(cause)
	}
	near := b.dialInternal(&session.Listener{
		Name: "inline", Type: extensionName, AllowedVersions: []byte{packet.V5}, Internal: &session.Internal{IsInline: true},
	}, func() {})
	defer near.Close()
	defer context.AfterFunc(ctx, func() { near.Close() })()
	c := inlineClient{
		InlineSubscription: s, b: b, id: message.SessionID{ClientID: message.WorkerPrefix + "inline/" + b.name + "/" + s.Name},
		localClient: &localClient{conn: near, decoder: packet.Decoder{Version: packet.V5, Client: true}},
	}
	if err := c.connect(); err != nil {
		return err
	}
	return c.serve(ctx)
}

// inlineClient is one connection of an InlineSubscription.
type inlineClient struct {
	InlineSubscription
	*localClient
	b  *Broker
	id message.SessionID
}

func (c inlineClient) connect() error {
	window := uint16(inlineWindow)
	if topic.IsShared(c.Filter) {
		window = inlineJobWindow
	}
	err := c.send(&packet.Connect{
		Version: packet.V5, ClientID: c.id.ClientID, SessionExpiry: inlineExpiry, HasSessionExpiry: true, ReceiveMaximum: window, RequestProblem: true,
	})
	if err != nil {
		return err
	}
	p, err := c.receive()
	if err != nil {
		return err
	}
	ack := p.(*packet.Connack) // the first packet of every connection
	switch {
	case ack.Reason.Failed():
		return newSubscriptionError("refused", cmp.Or(ack.ReasonString, ack.Reason.String()))
	case ack.SessionPresent && !c.IsNew && c.b.router.CountSubscriptions(c.id) > 0:
		c.OnSubscribed()
		return nil
	}
	return c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: c.Filter, QoS: 1, RetainAsPublished: true}}})
}

// serve handles packets until the connection ends.
func (c inlineClient) serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	hasDeleted := make(chan bool, 1)
	go func() { hasDeleted <- c.deleteAtEnd(ctx) }()
	err := c.handlePackets()
	cancel()
	if <-hasDeleted {
		return nil
	}
	return err
}

func (c inlineClient) handlePackets() error {
	for {
		p, err := c.receive()
		if err != nil {
			return err
		}
		switch p := p.(type) {
		case *packet.Suback:
			if p.Reasons[0].Failed() {
				return newSubscriptionError("refused", cmp.Or(p.ReasonString, p.Reasons[0].String()))
			}
			c.OnSubscribed()
		case *packet.Publish:
			c.handlePublish(p)
		case *packet.Disconnect:
			return newSubscriptionError("closed", cmp.Or(p.ReasonString, p.Reason.String()))
		}
	}
}

func (c inlineClient) handlePublish(p *packet.Publish) {
	ack := &packet.Ack{Kind: packet.TypePuback, PacketID: p.PacketID}
	if !c.Handle(p) {
		ack.Reason = packet.ImplementationSpecificError
	}
	if p.QoS > 0 {
		_ = c.send(ack) // receive reports the end of the connection
	}
}

// deleteAtEnd waits for Ending, unsubscribes, and deletes the session when its queue is empty. It returns false if ctx ends first.
func (c inlineClient) deleteAtEnd(ctx context.Context) bool {
	select {
	case <-c.Ending:
	case <-ctx.Done():
		return false
	}
	// Not with UNSUBSCRIBE, whose answer would wait behind a handler that has called Unsubscribe.
	_, err := c.b.sessions.Unsubscribe(ctx, c.id, c.Filter, false)
	c.OnUnsubscribed()
	isEmpty := func() bool {
		info, _ := c.b.queues.Info(c.id)
		return info.Pending+info.Inflight == 0
	}
	if err == nil && !cadence.Await(ctx, inlinePoll, isEmpty) {
		return false
	}
	return c.send(&packet.Disconnect{HasSessionExpiry: true}) == nil
}
