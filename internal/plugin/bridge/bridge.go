// Package bridge joins this broker with another one. It forwards messages of some topics to the
// remote broker, and receives those of other topics.
//
// A bridge is a client of both. At this broker it has a durable session with a queue like any
// client's. So messages for the remote broker are on disk, are limited, and follow the bridge to
// another node. The session also ensures that only one member of a cluster runs the bridge: the one
// that the session is connected to.
package bridge

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/cadence"
	"github.com/mqadmin/mqadmin/internal/loss"
	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/packet"
)

// Broker is this broker, as a bridge needs it.
type Broker interface {
	// Dial returns a connection of a client that may do everything.
	Dial(c *Config) net.Conn
	// RunsElsewhere returns the name of the other node on which a session is connected, ""
	// if there is none.
	RunsElsewhere(id message.SessionID) string
	// HasClient reports whether a client of that id is connected to this broker's cluster.
	HasClient(clientID string) bool
	// Subscriptions lists the filters of a session.
	Subscriptions(id message.SessionID) []string
	// Waiting returns the number of messages that wait for a session.
	Waiting(id message.SessionID) int
	// Cluster names this broker's cluster, for brokers of its kind at the other end.
	Cluster() string
}

// State is the state of a bridge.
type State string

// The states.
const (
	Connecting State = "connecting"
	Connected  State = "connected"
	Waits      State = "waiting" // until the next attempt
	Standby    State = "standby" // another node runs it
	Stopped    State = "stopped" // by an operator
)

// Status describes a bridge on this node.
type Status struct {
	Config *Config
	State  State
	// Since is when that state began.
	Since time.Time
	// Node runs the bridge if this one does not.
	Node string
	// Error is the last one, at ErrorAt.
	Error   string
	ErrorAt time.Time
	// Waiting messages are for the remote broker.
	Waiting int
	Dropped uint64
}

const (
	// lookAgain is how often a node looks whether a bridge is free.
	lookAgain = time.Second
	// window bounds the unanswered messages of QoS 1 and 2 in each direction.
	window = 1000
	// longestWait is a multiple of Config.Retry.
	longestWait = 20
	// steady is how long a connection must last for the next wait to be short again.
	steady = time.Minute
	// firstWait is the first wait for this broker, which takes no clients before it knows its
	// cluster. It grows up to Config.Retry.
	firstWait = 20 * time.Millisecond
	// subscribeID is the packet identifier of the bridge's own SUBSCRIBEs and UNSUBSCRIBEs.
	subscribeID = 65535
)

// SessionPrefix begins the client ids of bridges at this broker, and is their user name.
const SessionPrefix = "$bridge/"

// bridge is one that this node runs, or would.
type bridge struct {
	cfg     *Config
	broker  Broker
	log     *slog.Logger
	losses  *loss.Ledger
	count   counters
	explain explainer
	// subscribed is closed once messages that are published here reach the bridge's session.
	subscribed chan struct{}

	mu     sync.Mutex // guards the fields below
	status Status

	// The fields below belong to run.

	plain bool // the remote broker refuses the level of bridges
	anew  bool // the subscriptions here are new: retained messages have not been sent
	asked bool // the remote broker has been sent the subscriptions
}

// session is that of the bridge at this broker.
func (b *bridge) session() message.SessionID {
	return message.SessionID{Mountpoint: b.cfg.Mountpoint, ClientID: SessionPrefix + b.cfg.Name}
}

// run keeps the bridge connected until ctx ends, on this node or another.
func (b *bridge) run(ctx context.Context) {
	if b.hasSubscriptions() { // of a former run, so that messages wait for the session
		b.setSubscribed()
	}
	for wait := firstWait; ctx.Err() == nil; {
		if node := b.broker.RunsElsewhere(b.session()); node != "" {
			b.enter(Standby, node)
			b.setSubscribed()
			cadence.Pause(ctx, lookAgain+rand.N(lookAgain/4)) // of several nodes one is the first
			continue
		}
		began := time.Now()
		if err := b.own(ctx); err != nil && ctx.Err() == nil && b.broker.RunsElsewhere(b.session()) == "" {
			if time.Since(began) > b.cfg.Retry {
				wait = firstWait
			}
			b.failed(err)
			cadence.Pause(ctx, wait)
			wait = min(2*wait, max(b.cfg.Retry, firstWait))
		}
	}
}

// hasSubscriptions reports whether the session has those of the rules.
func (b *bridge) hasSubscriptions() bool {
	there := b.broker.Subscriptions(b.session())
	return !slices.ContainsFunc(b.cfg.sent(), func(s message.Subscription) bool { return !slices.Contains(there, s.Filter) })
}

// setSubscribed closes subscribed. Only run calls it.
func (b *bridge) setSubscribed() {
	select {
	case <-b.subscribed:
	default:
		close(b.subscribed)
	}
}

// own runs the bridge on this node until something goes wrong here, as when another node takes
// its session. Failures of the remote broker do not end it.
func (b *bridge) own(ctx context.Context) error {
	for wait := b.cfg.Retry; ; {
		held, release, err := b.hold(ctx)
		if err != nil {
			return fmt.Errorf("this broker: %w", err)
		}
		b.enter(Connecting, "")
		remote, err := b.dial(ctx)
		for err != nil && held.Err() == nil {
			b.failed(err)
			b.enter(Waits, "")
			cadence.Pause(held, wait/2+rand.N(wait/2+1))
			wait = min(2*wait, longestWait*b.cfg.Retry)
			b.enter(Connecting, "")
			remote, err = b.dial(held)
		}
		if err != nil {
			release()
			return errTaken
		}
		began := time.Now()
		err = b.relay(ctx, remote)
		release()
		if ctx.Err() != nil || b.broker.RunsElsewhere(b.session()) != "" {
			return errTaken
		}
		b.failed(err)
		if time.Since(began) > steady {
			wait = b.cfg.Retry
		}
		cadence.Pause(ctx, rand.N(wait/2+1))
	}
}

var errTaken = errors.New("another connection has taken the bridge's session")

// hold keeps the bridge's session on this node while there is no connection to the remote
// broker. The context ends when the session is taken.
func (b *bridge) hold(ctx context.Context) (held context.Context, release func(), err error) {
	e, err := b.openLocal(1)
	if err != nil {
		return nil, nil, err
	}
	if err := b.subscribeHere(e); err != nil {
		e.close()
		return nil, nil, err
	}
	b.setSubscribed()
	held, cancel := context.WithCancel(ctx)
	go func() { // ends with the connection
		defer cancel()
		for {
			p, err := e.next()
			if err != nil {
				return
			}
			if p, ok := p.(*packet.Publish); ok && p.QoS == 0 { // all others are sent again
				b.drop(p.Topic)
			}
		}
	}()
	return held, func() { cancel(); e.close() }, nil
}

// openLocal connects to this broker, which sends receive messages before it wants an answer.
func (b *bridge) openLocal(receive uint16) (*end, error) {
	return open(b.broker.Dial(b.cfg), &packet.Connect{
		Version: packet.V5, ClientID: b.session().ClientID, SessionExpiry: neverExpires, HasSessionExpiry: true,
		ReceiveMaximum: receive, RequestProblem: true, Username: SessionPrefix, HasUsername: true,
	})
}

// subscribeHere makes the subscriptions of the session those of the rules.
func (b *bridge) subscribeHere(e *end) error {
	there := map[string]bool{}
	for _, f := range b.broker.Subscriptions(b.session()) {
		there[f] = true
	}
	b.anew = b.anew || !e.ack.SessionPresent
	for _, s := range b.cfg.sent() {
		b.anew = b.anew || !there[s.Filter]
		delete(there, s.Filter)
	}
	if len(there) > 0 {
		if err := e.settle(&packet.Unsubscribe{PacketID: subscribeID, Filters: slices.Collect(maps.Keys(there))}); err != nil {
			return err
		}
	}
	subs := b.cfg.sent()
	if len(subs) == 0 {
		return nil
	}
	for i := range subs {
		subs[i].RetainHandling = 2 // relay asks for retained messages: here they would be lost
	}
	return e.settle(&packet.Subscribe{PacketID: subscribeID, Subscriptions: subs})
}

// relay hands on between the two brokers until one of them ends that.
func (b *bridge) relay(ctx context.Context, remote *end) error {
	local, err := b.openLocal(window)
	if err != nil {
		remote.close()
		return fmt.Errorf("this broker: %w", err)
	}
	if subs := b.cfg.sent(); b.anew && len(subs) > 0 {
		local.put(&packet.Subscribe{PacketID: subscribeID, Subscriptions: subs})
		b.anew = false
	}
	if subs := b.cfg.received(); len(subs) > 0 && !(b.asked && remote.ack.SessionPresent) {
		remote.put(&packet.Subscribe{PacketID: subscribeID, Subscriptions: subs})
		b.asked = true
	}
	b.enter(Connected, "")
	b.log.Info("a bridge is connected", "remote", b.cfg.Address)
	keepAlive := b.cfg.KeepAlive
	if remote.ack.HasServerKeepAlive {
		keepAlive = time.Duration(remote.ack.ServerKeepAlive) * time.Second
	}
	return newRelay(b, local, remote).run(ctx, keepAlive)
}

// dial connects to the remote broker.
func (b *bridge) dial(ctx context.Context) (*end, error) {
	private := b.cfg.Private && !b.plain
	e, err := b.dialAs(ctx, private)
	if refusal, ok := errors.AsType[*refusal](err); ok && private && b.cfg.Version != packet.V5 && refusal.reason == packet.UnsupportedProtocolVersion {
		b.plain = true // for good: such brokers are many
		return b.dialAs(ctx, false)
	}
	return e, err
}

func (b *bridge) dialAs(ctx context.Context, private bool) (*end, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	nc, err := b.dialSocket(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	hello := b.cfg.connect(private, b.broker.Cluster())
	e, err := open(nc, hello)
	if err == nil && (clusterOf(e.ack) == b.broker.Cluster() || b.broker.HasClient(hello.ClientID)) {
		e.close()
		return nil, errSelf
	}
	return e, err
}

// errSelf: the messages of the bridge would return for ever.
var errSelf = errors.New("the remote broker belongs to this cluster itself, or has a client with the bridge's id here: set another address or client_id")

func (b *bridge) dialSocket(ctx context.Context) (net.Conn, error) {
	if b.cfg.TLS == nil {
		return (&net.Dialer{}).DialContext(ctx, b.cfg.Network, b.cfg.Address)
	}
	c, err := b.cfg.TLS.Config() // each time: the files may have been renewed
	if err != nil {
		return nil, err
	}
	return (&tls.Dialer{Config: c}).DialContext(ctx, b.cfg.Network, b.cfg.Address)
}

// echoes returns the filter for messages that return.
func (b *bridge) echoes(remote *end) *echoes {
	if remote.version == packet.V5 || b.cfg.Private && !b.plain || !b.cfg.returns() {
		return nil
	}
	return newEchoes(b.cfg.takes)
}

func (b *bridge) enter(s State, node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.status.State != s || b.status.Node != node {
		b.status.State, b.status.Node, b.status.Since = s, node, time.Now()
	}
}

// failed notes why a connection could not be made, or has ended. It is logged when it changes.
func (b *bridge) failed(err error) {
	if err == nil {
		return
	}
	b.mu.Lock()
	old := b.status.Error
	b.status.Error, b.status.ErrorAt = err.Error(), time.Now()
	b.mu.Unlock()
	if old != err.Error() {
		b.log.Warn("a bridge is not connected; it tries again", "remote", b.cfg.Address, "error", err)
	}
}

func (b *bridge) info() Status {
	b.mu.Lock()
	s := b.status
	b.mu.Unlock()
	s.Config, s.Waiting, s.Dropped = b.cfg, b.broker.Waiting(b.session()), b.count.dropped.Value()
	return s
}
