package loadgen

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// reconnectPause precedes each attempt to reconnect.
const reconnectPause = 100 * time.Millisecond

// client keeps a publisher or subscriber connected. While the flow runs, only its reading goroutine uses it.
type client struct {
	flow      *Flow
	login     Login
	endpoints []Endpoint
	current   int   // the index of the endpoint that was tried last
	conn      *Conn // the last connection
	// dialedAt is when the client began to open conn.
	dialedAt time.Time
	// mayHaveSession is set with the first attempt to connect, because the broker can create a session without its CONNACK arriving.
	mayHaveSession bool
}

func (f *Flow) newClient(role string, index int, endpoints []Endpoint, isDurable bool) client {
	l := f.cfg.Login
	l.ID, l.Durable, l.Buffer = fmt.Sprintf("%s-%s-%d", f.cfg.Name, role, index), isDurable, f.cfg.chooseBufferSize()
	return client{flow: f, login: l, endpoints: endpoints, current: index % len(endpoints)}
}

func (e Endpoint) dial(ctx context.Context, l Login) (*Conn, error) {
	l.Address = e.Address
	if !e.HasTLS {
		l.TLS = nil
	}
	return Dial(ctx, l)
}

// logInOnce starts and ends a clean session, which also deletes an earlier session of the client.
func (e Endpoint) logInOnce(ctx context.Context, l Login) error {
	l.Durable = false
	conn, err := e.dial(ctx, l)
	if err == nil {
		conn.Disconnect()
	}
	return err
}

// NegotiateVersion logs in at every endpoint. It returns MQTT 5 if all of them accept it, and otherwise MQTT 3.1.1.
func NegotiateVersion(ctx context.Context, endpoints []Endpoint, l Login) (byte, error) {
	l.Version = packet.V5
	for _, e := range endpoints {
		err := e.logInOnce(ctx, l)
		refusal, isRefusal := errors.AsType[*RefusedError](err)
		isDenied := isRefusal && refusal.IsDenied()
		if err != nil && !isDenied && l.Version == packet.V5 { // older brokers refuse the version in many different ways
			l.Version = packet.V311
			err = e.logInOnce(ctx, l)
		}
		if err != nil {
			return 0, err
		}
	}
	return l.Version, nil
}

// connect logs in at the current endpoint, and subscribes to the filter unless it is empty.
func (c *client) connect(ctx context.Context, filter string) error {
	l := c.login
	l.Filter, l.QoS = filter, c.flow.cfg.QoS
	c.mayHaveSession = l.Durable
	began := time.Now()
	conn, err := c.endpoints[c.current].dial(ctx, l)
	if err == nil {
		c.conn, c.dialedAt = conn, began
	}
	return err
}

// stayConnected calls serve with one connection after another, until ctx ends or an error ends the flow.
func (c *client) stayConnected(ctx context.Context, serve func(context.Context) error) {
	for {
		err := c.serveConnection(ctx, serve)
		if ctx.Err() != nil {
			return
		}
		if !c.flow.cfg.ToleratesFaults || isPermanent(err) {
			c.flow.fail(err)
			return
		}
		c.flow.recordFault(fmt.Errorf("lost the connection to %s: %w", c.conn.address, err))
		if notify := c.flow.cfg.OnDisconnect; notify != nil {
			notify(c.login.ID, c.conn.address, c.dialedAt, err)
		}
		if !c.reconnect(ctx) {
			return
		}
	}
}

func (c *client) serveConnection(ctx context.Context, serve func(context.Context) error) error {
	conn, ended := c.conn, make(chan struct{})
	defer conn.Abort()
	defer close(ended)
	c.flow.wg.Go(func() { superviseConnection(ctx, conn, ended) })
	return serve(ctx)
}

// superviseConnection sends PINGREQ, and DISCONNECT when ctx ends. It ignores failed writes, because the reader fails too.
func superviseConnection(ctx context.Context, conn *Conn, ended <-chan struct{}) {
	pings := time.Tick(conn.keepAlive / 4) // nil without a keep-alive
	for {
		select {
		case <-ended:
			return
		case <-pings:
			_ = conn.Send(&packet.Pingreq{})
		case <-ctx.Done():
			limit := time.AfterFunc(closeTime, conn.Abort)
			_ = conn.Send(&packet.Disconnect{})
			<-ended
			limit.Stop()
			return
		}
	}
}

// reconnect tries the endpoints in turn. It returns false if ctx ends first.
func (c *client) reconnect(ctx context.Context) bool {
	for cadence.Pause(ctx, reconnectPause) {
		c.current = (c.current + 1) % len(c.endpoints)
		err := c.connect(ctx, "")
		if err == nil {
			c.flow.reconnects.Add(1)
			return true
		}
		if ctx.Err() == nil {
			c.flow.recordFault(err)
		}
	}
	return false
}

// deleteSession tries each endpoint once, beginning with the current one.
func (c *client) deleteSession(ctx context.Context) (err error) {
	if !c.mayHaveSession {
		return nil
	}
	for _, e := range slices.Concat(c.endpoints[c.current:], c.endpoints[:c.current]) {
		if err = e.logInOnce(ctx, c.login); err == nil {
			break
		}
	}
	return err
}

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
