package broker

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file lets the program that embeds the broker publish and subscribe.

const (
	// A handler works on one message at a time, so a member of a group takes only a few jobs in advance.
	inlineWindow    = 256
	inlineJobWindow = 8
	inlinePoll      = 5 * time.Millisecond
)

// ErrSuspended is returned for a built-in member of a group, or a subscription of the program, while the node accepts no new clients.
var ErrSuspended = errors.New("the node accepts no new clients, because it is cordoned, or is joining or leaving a cluster")

// Inline is the MQTT client of the program that embeds the broker.
type Inline struct {
	cfg      *config.Config
	metrics  *metrics.Registry
	name     string
	router   *router.Router
	sessions *session.Manager
	cluster  *cluster.Cluster
	local    *localDialer
	queues   *queue.Manager
}

// Inline returns the client of the program.
func (b *Broker) Inline() *Inline { return b.inline }

// Publish publishes without authorization, and returns when every destination has the message.
func (in *Inline) Publish(ctx context.Context, clientID string, p *packet.Publish) error {
	if in.cfg.IsWitness() {
		return newWitnessError(in.name)
	}
	return in.sessions.PublishAs(ctx, message.SessionID{ClientID: clientID}, p, false)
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
	// Handle reports whether it has handled a message. It may keep the packet, whose QoS is that of the publisher.
	Handle func(p *packet.Publish, publisher string) bool
	// Closing is closed when the program stops. The session stays, and keeps the messages that Handle has not got.
	Closing <-chan struct{}
	// Ending is closed to end the subscription. Handle still gets the messages that are queued.
	Ending <-chan struct{}
	// OnUnsubscribed is called after that, when no new message matches. It does not wait for Handle.
	OnUnsubscribed func()
}

func (in *Inline) nameSession(name string) message.SessionID {
	return message.SessionID{ClientID: message.InlinePrefix + in.name + "/" + name}
}

// Has reports whether the subscription with a name exists, perhaps from an earlier run of the program.
func (in *Inline) Has(name string) bool {
	return in.router.CountSubscriptions(in.nameSession(name)) > 0
}

// Delete deletes a subscription that is not connected, with its messages.
func (in *Inline) Delete(ctx context.Context, name string) error {
	_, err := in.cluster.Disconnect(ctx, &pb.DisconnectSessionRequest{ClientId: in.nameSession(name).ClientID, Cleanup: true})
	return err
}

// Run serves a subscription on one connection. It returns nil when it has disconnected because of Ending or
// Closing. After an error the session stays, and the caller may continue it. The end of ctx closes the connection.
func (in *Inline) Run(ctx context.Context, s InlineSubscription) error {
	cadence.Await(ctx, inlinePoll, func() bool { return in.cfg.IsWitness() || !in.local.isCatchingUp() })
	if err := in.local.checkReady(); err != nil {
		return err
	}
	if cause := in.router.ExplainClosedGroup(message.SessionID{}, s.Filter); cause != "" {
		return errors.New(cause)
	}
	near := in.local.dial(&session.Listener{
		Name: "inline", Type: extensionName, AllowedVersions: []byte{packet.V5}, Internal: &session.Internal{IsInline: true},
	}, func() {})
	defer near.Close()
	defer context.AfterFunc(ctx, func() { near.Close() })()
	c := &inlineClient{
		InlineSubscription: s, in: in, id: in.nameSession(s.Name),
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
	in *Inline
	id message.SessionID

	isLeaving atomic.Bool // no further message is handled
	handling  sync.Mutex  // locked from the start of Handle until its acknowledgement
}

func (c *inlineClient) connect() error {
	window := uint16(inlineWindow)
	if topic.IsShared(c.Filter) {
		window = inlineJobWindow
	}
	err := c.send(&packet.Connect{
		Version: packet.V5, ClientID: c.id.ClientID, SessionExpiry: message.NeverExpires, HasSessionExpiry: true, ReceiveMaximum: window,
		RequestProblem: true,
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
	case ack.SessionPresent && !c.IsNew && c.in.router.CountSubscriptions(c.id) > 0:
		c.OnSubscribed()
		return nil
	}
	return c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: c.Filter, QoS: 1, RetainAsPublished: true}}})
}

// serve handles packets until the connection ends.
func (c *inlineClient) serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	hasLeft := make(chan bool, 2)
	go func() { hasLeft <- c.leaveAtEnd(ctx) }()
	go func() { hasLeft <- c.leaveAtClose(ctx) }()
	err := c.handlePackets()
	cancel()
	if first, second := <-hasLeft, <-hasLeft; first || second {
		return nil
	}
	return err
}

func (c *inlineClient) handlePackets() error {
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

func (c *inlineClient) handlePublish(p *packet.Publish) {
	c.handling.Lock()
	defer c.handling.Unlock()
	if c.isLeaving.Load() {
		return
	}
	ack, needsAck := &packet.Ack{Kind: packet.TypePuback, PacketID: p.PacketID}, p.QoS > 0
	var publisher string
	p.Properties, publisher, p.QoS = p.Properties.CutPublisher()
	if !c.Handle(p, publisher) {
		ack.Reason = packet.ImplementationSpecificError
	}
	if needsAck {
		_ = c.send(ack) // receive reports the end of the connection
	}
}

// leaveAtEnd waits for Ending, unsubscribes, and deletes the session when its queue is empty. It returns false if ctx ends first.
func (c *inlineClient) leaveAtEnd(ctx context.Context) bool {
	select {
	case <-c.Ending:
	case <-ctx.Done():
		return false
	}
	// Not with UNSUBSCRIBE, whose answer would wait behind a handler that has called Unsubscribe.
	_, err := c.in.sessions.Unsubscribe(ctx, c.id, c.Filter, false)
	c.OnUnsubscribed()
	if err == nil && !cadence.Await(ctx, inlinePoll, c.isQueueEmpty) {
		return false
	}
	return c.leave()
}

// leaveAtClose waits for Closing, and gives the handler some time for its queue, because messages of QoS 0 are not stored. It
// returns false if ctx ends first.
func (c *inlineClient) leaveAtClose(ctx context.Context) bool {
	select {
	case <-c.Closing:
	case <-ctx.Done():
		return false
	}
	draining, cancel := context.WithTimeout(ctx, c.in.cfg.Duration("shutdown_timeout")/6)
	defer cancel()
	cadence.Await(draining, inlinePoll, c.isQueueEmpty)
	return ctx.Err() == nil && c.leave()
}

func (c *inlineClient) isQueueEmpty() bool {
	info, _ := c.in.queues.Info(c.id)
	return info.Pending+info.Inflight == 0
}

// leave disconnects after the current message. After Ending, that deletes the session.
func (c *inlineClient) leave() bool {
	c.isLeaving.Store(true)
	c.handling.Lock()
	defer c.handling.Unlock()
	select {
	case <-c.Ending:
		return c.send(&packet.Disconnect{HasSessionExpiry: true}) == nil
	default:
		return c.send(&packet.Disconnect{}) == nil
	}
}
