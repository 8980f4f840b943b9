package broker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

const keepAgainPause = 5 * time.Second

var errPostponed = errors.New("the program cannot take the next message at the moment")

// inlineClient is one connection of an InlineSession.
type inlineClient struct {
	InlineSession
	localClient
	in        *Inline
	close     func()
	isResumed bool
	// isMember says that the messages are jobs, for which a refusal is a failed attempt and no loss.
	isMember bool
	// onSubscribed is called for SUBACK. isSpent reports whether DISCONNECT deletes the session.
	onSubscribed func()
	isSpent      func() bool

	originals   originals
	isPostponed bool        // only for the goroutine of serve
	isLeaving   atomic.Bool // no further message is handled
	handling    sync.Mutex  // locked from the start of Handle until its acknowledgement
}

// originals has the message of each PUBLISH that the client has not finished.
type originals struct {
	mu   sync.Mutex
	list []*message.Message
}

func (o *originals) push(m *message.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = append(o.list, m)
}

func (o *originals) first() *message.Message {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.list[0]
}

func (o *originals) dropFirst() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list[0], o.list = nil, o.list[1:]
}

// countQueued includes the messages of QoS 0 that the queue has sent and forgotten. It counts the others twice while they are in flight.
func (c *inlineClient) countQueued() int {
	info, _ := c.in.queues.Info(c.in.nameSession(c.Name))
	c.originals.mu.Lock()
	defer c.originals.mu.Unlock()
	return info.Pending + info.Inflight + len(c.originals.list)
}

// connect returns a client that has its CONNACK. The caller closes it.
func (in *Inline) connect(ctx context.Context, s InlineSession, window uint16, staysOffline bool) (*inlineClient, error) {
	c := &inlineClient{InlineSession: s, in: in, isSpent: func() bool { return false }}
	near := in.local.dial(&session.Listener{
		Name: "inline", Type: extensionName, AllowedVersions: []byte{packet.V5},
		Traits: session.Traits{IsTrusted: true, StaysOffline: staysOffline, OnSend: c.originals.push},
	}, func() {})
	stop := context.AfterFunc(ctx, func() { near.Close() })
	c.close = func() { stop(); near.Close() }
	c.localClient = newLocalClient(near)
	if err := c.greet(window); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *inlineClient) greet(window uint16) error {
	err := c.Send(&packet.Connect{
		Version: packet.V5, ClientID: c.in.nameSession(c.Name).ClientID, SessionExpiry: message.NeverExpires, HasSessionExpiry: true,
		ReceiveMaximum: window, RequestProblem: true,
	})
	if err != nil {
		return err
	}
	p, err := c.receive()
	if err != nil {
		return err
	}
	c.isResumed = p.(*packet.Connack).SessionPresent // the first packet of every connection
	return nil
}

// serve handles packets until the connection ends. It disconnects when one of the waits returns true.
func (c *inlineClient) serve(ctx context.Context, waits ...func(context.Context) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	var hasLeft atomic.Bool
	for _, wait := range waits {
		waiting.Go(func() {
			if wait(ctx) && c.leave() {
				hasLeft.Store(true)
			}
		})
	}
	err := c.handlePackets(ctx)
	cancel()
	waiting.Wait()
	switch {
	case c.isPostponed:
		return errPostponed
	case hasLeft.Load():
		return nil
	}
	return err
}

func (c *inlineClient) handlePackets(ctx context.Context) error {
	for {
		p, err := c.receive()
		if err != nil {
			return err
		}
		switch p := p.(type) {
		case *packet.Suback:
			c.onSubscribed()
		case *packet.Publish:
			c.handlePublish(ctx, InlineMessage{Packet: p, Original: c.originals.first()})
			c.originals.dropFirst()
		}
	}
}

func (c *inlineClient) handlePublish(ctx context.Context, m InlineMessage) {
	c.handling.Lock()
	defer c.handling.Unlock()
	if c.isLeaving.Load() {
		return
	}
	outcome := c.Handle(m)
	if outcome == InlineRefused && !c.isMember {
		outcome = c.setAside(ctx, m)
	}
	ack := &packet.Ack{Kind: packet.TypePuback, PacketID: m.Packet.PacketID}
	switch outcome {
	case InlinePostponed:
		c.isPostponed = true
		c.isLeaving.Store(true)
		_ = c.Send(&packet.Disconnect{}) // receive reports the end of the connection
		return
	case InlineRefused:
		ack.Reason = packet.ImplementationSpecificError
	case InlineHandled:
	}
	if m.Packet.QoS > 0 {
		_ = c.Send(ack) // as above
	}
}

// setAside moves a refused message to the session InlineFailed, because repeating it would stop the later ones. While that fails, it
// waits instead of postponing the message, which the other handlers would get again.
func (c *inlineClient) setAside(ctx context.Context, m InlineMessage) InlineOutcome {
	if m.Packet.QoS == 0 {
		c.in.losses.Add(loss.Loss{Reason: loss.HandlerFailed, Client: c.in.nameSession(c.Name), Topic: m.Packet.Topic, Message: m.Original})
		return InlineHandled
	}
	for {
		err := c.in.keepFailed(ctx, m)
		if err == nil {
			return InlineHandled
		}
		c.in.log.Warn("a handler of the program waits, because the message of its panic cannot be kept", "topic", m.Packet.Topic, "error", err)
		select {
		case <-time.After(keepAgainPause):
		case <-c.Closing:
			return InlinePostponed
		case <-ctx.Done():
			return InlinePostponed
		}
	}
}

// leave disconnects after the current message.
func (c *inlineClient) leave() bool {
	c.isLeaving.Store(true)
	c.handling.Lock()
	defer c.handling.Unlock()
	return c.Send(&packet.Disconnect{HasSessionExpiry: c.isSpent()}) == nil
}
