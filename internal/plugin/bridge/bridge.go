// Package bridge forwards messages between this broker and a remote MQTT broker: the plugin vmq_bridge.
//
// A bridge has a durable session at each of the two brokers. Messages for the remote broker are therefore stored on
// disk, subject to a queue limit, and move with the bridge to another node. The local session also ensures that only
// one node of a cluster runs the bridge: the node to which the session is connected.
package bridge

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Broker is this broker, as a bridge needs it.
type Broker interface {
	// DialLocal returns a connection to this broker that may do everything.
	DialLocal(c *Config, o LocalOptions) net.Conn
	// DialRemote opens a socket to the remote broker.
	DialRemote(ctx context.Context, network, address string) (net.Conn, error)
	// RunsElsewhere returns the name of the other node on which a session is connected, ""
	// if there is none.
	RunsElsewhere(id message.SessionID) string
	// IsCatchingUp reports whether this node waits for current metadata. Until it has that, RunsElsewhere may be wrong.
	IsCatchingUp() bool
	// HasClient reports whether a client of that id is connected to this broker's cluster.
	HasClient(clientID string) bool
	// Cluster names this broker's cluster, for brokers of its kind at the other end.
	Cluster() string
	// UntilExpiry returns the time that is left until a Message.Expires.
	UntilExpiry(expires int64) time.Duration
	// Retained returns the retained messages that match a filter, including all that were published before the call.
	Retained(ctx context.Context, mountpoint, filter string) []*message.Packed

	// Subscriptions returns those of a session.
	Subscriptions(id message.SessionID) []message.Subscription
	// Waiting returns the number of messages that wait for a session or are in flight, without those that are set aside.
	Waiting(id message.SessionID) int
	// CountSetAside returns the number of messages that a session keeps after queue.SetAside, and RetrySetAside has them sent again.
	CountSetAside(id message.SessionID) int
	RetrySetAside(id message.SessionID)
	// IsIncomplete reports whether other nodes still have messages of a session.
	IsIncomplete(id message.SessionID) bool
	// Unreleased returns the packet identifiers of the QoS 2 messages that a session has published and not released.
	Unreleased(id message.SessionID) ([]uint16, error)
	// SetWindow changes the number of messages that a session has in flight, for its present connection.
	SetWindow(id message.SessionID, n int)
}

// State is the state of a bridge.
type State string

// The states.
const (
	Connecting State = "connecting"
	Connected  State = "connected"
	Stalled    State = "stalled" // connected, but one side accepts no messages
	Waits      State = "waiting" // until the next attempt
	Standby    State = "standby" // another node runs it
	Stopped    State = "stopped" // by an operator
	Removed    State = "removed" // from the settings; only its queue is left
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
	// SetAside counts the further messages, which that broker has refused.
	SetAside int
	// Lost counts the messages that did not cross, by reason.
	Lost map[string]uint64
	// Missing are the subscriptions that the remote broker has not confirmed on the present connection.
	Missing []MissingSubscription
}

// MissingSubscription is a filter at the remote broker, with the error of its last attempt if there was one.
type MissingSubscription struct{ Filter, Error string }

const (
	// lookAgain is how often a node looks whether a bridge is free.
	lookAgain = time.Second
	// steady is how long a connection must last for the next wait to be short again.
	steady = time.Minute
	// shortWait is the first wait for this broker, and the wait before a failed message is tried again.
	shortWait = 20 * time.Millisecond
)

// bridge is one that this node runs, or would.
type bridge struct {
	cfg    *Config
	broker Broker
	log    *slog.Logger
	losses *Losses
	count  counters
	// subscribed is closed once messages that are published here reach the bridge's session.
	subscribed chan struct{}

	mu     sync.Mutex // guards status
	status Status

	// The fields below belong to run, and to its relay.

	memory      *memory
	lastLogged  string    // the last error of a connection in the log
	explainedAt time.Time // when a dropped message was last logged
	unexplained int       // dropped messages since then
}

// memory is the state that a bridge keeps from one connection to the next while it runs on this node. No message depends on it.
type memory struct {
	level      level          // that worked last
	unanswered map[level]bool // levels whose last CONNECT got no answer

	// isSessionLost: the remote broker has reported a new session. mayHaveLostData: that cannot be ruled out. Both stay set
	// until a relay has acted on them.
	isSessionLost, mayHaveLostData bool
	// expectsLate: messages may come after newer ones have crossed, because another node still has some, or may have run
	// the bridge while they waited here.
	expectsLate bool
	hasRelayed  bool

	outBackoff, inBackoff pacing
	subscriptions         []*subscription
	retained              retainedState
	echoes                *echoes // nil unless the remote broker sends messages back
}

func newMemory(c *Config) *memory {
	return &memory{
		level: c.levels()[0], unanswered: map[level]bool{}, subscriptions: newSubscriptions(c),
		outBackoff: pacing{maxAttempts: c.MaxAttempts, interval: intervalOf(c.MaxRate)},
	}
}

// session is that of the bridge at this broker.
func (b *bridge) session() message.SessionID { return b.cfg.Session() }

// run keeps the bridge connected until ctx ends, on this node or another.
func (b *bridge) run(ctx context.Context) {
	if b.hasSubscriptions() { // of a former run, so that messages wait for the session
		b.setSubscribed()
	}
	b.memory = newMemory(b.cfg)
	b.broker.RetrySetAside(b.session())
	for wait := shortWait; ctx.Err() == nil; {
		if b.broker.IsCatchingUp() { // another node may have taken over while this one was down
			cadence.Pause(ctx, shortWait)
			continue
		}
		if node := b.broker.RunsElsewhere(b.session()); node != "" {
			b.setState(Standby, node)
			b.setSubscribed()
			b.memory = newMemory(b.cfg)
			cadence.Pause(ctx, lookAgain+rand.N(lookAgain/4)) // of several nodes one is the first
			continue
		}
		began := time.Now()
		if err := b.runHere(ctx); ctx.Err() == nil && b.broker.RunsElsewhere(b.session()) == "" {
			if time.Since(began) > b.cfg.Retry {
				wait = shortWait
			}
			b.reportFailure(err)
			b.setState(Waits, "")
			cadence.Pause(ctx, wait)
			wait = backoff.Next(wait, shortWait, b.cfg.firstWait())
		}
	}
}

var errTaken = errors.New("another connection has taken over the bridge's session")

// runHere runs the bridge on this node until a local error occurs, for example when another node takes over its
// session. Failures of the remote broker do not end it.
func (b *bridge) runHere(ctx context.Context) error {
	var pause time.Duration
	for wait := b.cfg.firstWait(); ; {
		owned, release, err := b.holdSession(ctx)
		if err != nil {
			return err
		}
		remote := b.connect(owned, pause, &wait)
		if remote == nil {
			release()
			return errTaken
		}
		began := time.Now()
		end := b.relay(ctx, remote)
		release()
		if _, isLocal := errors.AsType[localError](end.err); isLocal || ctx.Err() != nil || b.broker.RunsElsewhere(b.session()) != "" {
			return end.err
		}
		if end.hadUnanswered || time.Since(began) > steady { // failing messages have pauses of their own
			wait = b.cfg.firstWait()
		}
		if end.isRetry { // the pause is spent connected, so that the other direction works meanwhile
			pause = shortWait
			continue
		}
		b.reportFailure(end.err)
		pause, wait = shortWait+rand.N(wait/2+1), b.cfg.nextWait(wait)
	}
}

// connect connects to the remote broker after a pause, and repeats that with growing waits. It returns nil when ctx
// ends or another node runs the bridge.
func (b *bridge) connect(ctx context.Context, pause time.Duration, wait *time.Duration) *end {
	for {
		if pause > shortWait {
			b.setState(Waits, "")
		}
		if pause > 0 && !cadence.Pause(ctx, pause) {
			return nil
		}
		if b.broker.RunsElsewhere(b.session()) != "" { // two nodes that had the session have joined
			return nil
		}
		b.setState(Connecting, "")
		remote, err := b.dial(ctx)
		if err == nil || ctx.Err() != nil {
			return remote
		}
		b.reportFailure(err)
		b.memory.outBackoff.isProbeDue = false // the last failure was not that of a message
		pause, *wait = shortWait+*wait/2+rand.N(*wait/2+1), b.cfg.nextWait(*wait)
	}
}

// relay forwards messages between the two brokers until one of the connections ends.
func (b *bridge) relay(ctx context.Context, remote *end) ending {
	defer remote.close()
	m, id, window := b.memory, b.session(), b.cfg.chooseWindow(remote)
	reset := m.isSessionLost && b.cfg.hasQoS2() // [MQTT-3.2.2-5]
	local, err := b.openLocal(ctx, LocalOptions{ResetInFlight: reset}, window)
	if err != nil {
		return ending{err: err}
	}
	defer local.close()
	unreleased, err := b.broker.Unreleased(id)
	if err != nil {
		return ending{err: localError{err}}
	}
	m.outBackoff.isRenumbered = m.outBackoff.isRenumbered || reset
	m.expectsLate = m.expectsLate || b.broker.IsIncomplete(id) || !m.hasRelayed && b.broker.Waiting(id) > 0
	m.hasRelayed = true
	if m.level.isBridge() || remote.version == packet.V5 || !b.cfg.mayEcho() {
		m.echoes = nil
	} else if m.echoes == nil {
		m.echoes = newEchoes(b.cfg.isSubscribedRemotely)
	}
	keepAlive := b.cfg.KeepAlive
	if remote.ack.HasServerKeepAlive {
		keepAlive = time.Duration(remote.ack.ServerKeepAlive) * time.Second
	}
	remote.silence, remote.maxMessage = keepAlive+keepAlive/2, b.cfg.MaxMessageSize

	r := newRelay(b, local, remote, window)
	r.backlog = b.broker.Waiting(id)
	r.loadRetained(ctx, m.mayHaveLostData)
	r.unreleased = newUnreleased(local, unreleased, time.Now())
	r.resetSubscriptions()
	m.isSessionLost, m.mayHaveLostData = false, false
	return r.conclude(r.run(ctx, keepAlive))
}

func (b *bridge) setState(s State, node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.status.State != s || b.status.Node != node {
		b.status.State, b.status.Node, b.status.Since = s, node, time.Now()
	}
}

func (b *bridge) setError(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.status.Error, b.status.ErrorAt = text, time.Now()
}

func (b *bridge) setMissing(list []MissingSubscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.status.Missing = list
}

// reportFailure records why a connection could not be made, or has ended. It is logged when it changes.
func (b *bridge) reportFailure(err error) {
	if b.lastLogged != err.Error() {
		b.lastLogged = err.Error()
		b.log.Warn("a bridge is not connected; retrying", "remote", b.cfg.Address, "error", err)
	}
	b.setError(err.Error()) // last, so that whoever sees the error also finds it in the log
}

func (b *bridge) info() Status {
	b.mu.Lock()
	s := b.status
	b.mu.Unlock()
	s.Config, s.Waiting, s.Lost = b.cfg, b.broker.Waiting(b.session()), b.losses.read(b.session())
	s.SetAside = b.broker.CountSetAside(b.session())
	return s
}
