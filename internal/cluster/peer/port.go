package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Port is the cluster port of one node. Its methods may be called from any
// goroutine.
type Port struct {
	cfg      Config
	log      *slog.Logger
	counters counters
	ctx      context.Context // ends with Close, which cancels it under mu
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	// Handshakes.
	server, client *tls.Config
	versions       versionRange
	handshakes     *handshakeLimiter
	roundTrip      roundTrip
	// start is a random id of this process. A new start value tells receivers that the sender has
	// restarted.
	start        uint64
	isIsolated   atomic.Bool // see SetIsolated
	isWithdrawn  atomic.Bool // see SetWithdrawn
	sendsNothing atomic.Bool // see StopSending
	// bufferSize replaces Config.BufferSize.
	bufferSize atomic.Int64
	// raftInterrupted ends the dials of Raft.
	raftInterrupted latch.Changes
	callReports     atomic.Uint64 // see CountCallReports

	callbacks     latch.Serial // calls of Config.OnLink, OnEnded and OnUnheard, which may be slow
	changes       latch.Changes
	receiver      Receiver
	payloads      knownPayloads
	receiverReady chan struct{} // closed when receiver is set
	ignoresFrames atomic.Bool   // see StopReceiving
	// links has the link to each other member. SetMembers replaces the map, so that sending needs no lock.
	links         atomic.Pointer[map[message.NodeID]*link]
	formerMembers sync.Map // the addresses of AllowCalls, by node id
	// savedSources are those of the previous process. sourcesChanged wakes saveSources.
	savedSources   map[message.NodeID]netip.Addr
	sourcesChanged chan struct{}

	mu       sync.Mutex // guards the fields below
	id       Identity
	keys     keyring
	firstSeq uint64                     // for the next link: above all sequences of removed links
	senders  map[message.NodeID]*sender // the frames received from each node
	conns    map[*conn]struct{}
	clients  map[message.NodeID]*grpc.ClientConn
	// listeners has the accepted connections for Raft and for calls.
	listeners map[Kind]*streamListener
}

// counters are the metrics of all links; VerneMQ's names where it has them.
type counters struct {
	received, sent, dropped *metrics.Counter
	writeSizes              *metrics.Histogram
}

// New returns a port that neither listens nor dials yet.
func New(c Config) (*Port, error) {
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, 5*time.Second)
	c.AckTimeout = cmp.Or(c.AckTimeout, 2*time.Second)
	c.MaxFrame = cmp.Or(c.MaxFrame, 64<<20)
	server, client, err := tlsConfigs(c.TLS)
	if err != nil {
		return nil, err
	}
	if c.Secret.IsShort() {
		c.Logger.Warn("distributed_cookie is short: anyone who can reach the cluster port might guess it; use 16 bytes or more")
	}
	p := &Port{
		cfg: c, log: c.Logger, server: server, client: client, versions: supportedVersions().limitTo(c.MaxProtocol),
		payloads:   knownPayloads{recent: c.Bodies, readStored: c.ReadMessage},
		handshakes: newHandshakeLimiter(c.Logger, c.Metrics),
		counters: counters{
			received: c.Metrics.Counter("cluster_bytes_received", "Bytes received on the connections that carry messages between nodes."),
			sent:     c.Metrics.Counter("cluster_bytes_sent", "Bytes sent on the connections that carry messages between nodes."),
			dropped:  c.Metrics.Counter("cluster_bytes_dropped", "Bytes dropped because the send buffer for another node was full."),
			writeSizes: c.Metrics.Histogram("cluster_link_write_bytes", "Size of each write to another node, in bytes. "+
				"Larger values mean that more messages are sent in one write.", metrics.Sizes()),
		},
		start: rand.Uint64(), id: c.Identity, keys: keyring{used: c.Secret}, receiverReady: make(chan struct{}),
		senders: map[message.NodeID]*sender{}, conns: map[*conn]struct{}{},
		clients: map[message.NodeID]*grpc.ClientConn{}, listeners: map[Kind]*streamListener{},
	}
	p.SetBufferSize(c.BufferSize)
	p.links.Store(&map[message.NodeID]*link{})
	p.ctx, p.cancel = context.WithCancel(c.Offset.Attach(context.Background()))
	p.callbacks.Start(func(run func()) { p.spawn(run) })
	p.sourcesChanged = make(chan struct{}, 1)
	if c.Sources != nil {
		p.savedSources = c.Sources.Load()
		p.spawn(p.saveSources)
	}
	return p, nil
}

// spawn starts a goroutine that Close waits for. It does nothing if the port is closed.
func (p *Port) spawn(fn func()) (isStarted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return false
	}
	p.wg.Go(fn)
	return true
}

// Close closes all links and connections and waits for every goroutine. Unanswered frames fail
// with ErrClosed.
func (p *Port) Close() error {
	p.mu.Lock()
	p.cancel()
	clients := p.clients
	p.clients = nil
	p.mu.Unlock()
	for _, c := range clients {
		c.Close()
	}
	p.closeConns(func(*conn) bool { return true })
	p.wg.Wait()
	return nil
}

// Identity returns the identity that this node sends in handshakes.
func (p *Port) Identity() Identity {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.id
}

// SetIdentity changes the identity, after a join (cluster, generation), or with the new incarnation
// that a running node takes after it was declared down.
// Connections of the previous cluster, generation or incarnation are closed; links reconnect.
func (p *Port) SetIdentity(id Identity) {
	p.mu.Lock()
	old := p.id
	p.id = id
	p.mu.Unlock()
	if old.Cluster != id.Cluster || old.Generation != id.Generation {
		for _, l := range *p.links.Load() {
			l.otherGeneration.Store(false)
		}
	}
	p.closeConns(p.isStale)
}

// SetReceiver sets the receiver of incoming frames, once. Links from other nodes wait until then.
func (p *Port) SetReceiver(r Receiver) {
	p.receiver = r
	close(p.receiverReady)
}

// Changes is woken when a link goes up or down in either direction, when the members change, and after each failed attempt to
// connect. So it is woken every few seconds for as long as a member is unreachable.
func (p *Port) Changes() *latch.Changes { return &p.changes }

// Forward queues a message on the link to a member, even while the link is down. It never blocks, and does not allocate. Frames
// arrive in the order in which they were queued. reply may be called before Forward returns. With a nil error the code is the
// answer of the other node, or CodeAccepted for a message of QoS 1 or 2 that waits for the next connection.
func (p *Port) Forward(to message.NodeID, f Publish, reply Reply) {
	e := f.toQueued()
	e.mayWait = true
	if err := p.send(to, &e, f.Waker, reply); err != nil {
		reportFailures(failure{reply, f.Message, err})
	}
}

// TrySend queues a frame if the link is up. If it returns an error, reply is not called, so the caller may hold a lock that reply needs.
func (p *Port) TrySend(to message.NodeID, f Frame, w wake.Waker, reply Reply) error {
	return p.send(to, new(f.toQueued()), w, reply)
}

// SendEnvelope is TrySend without an allocation.
func (p *Port) SendEnvelope(to message.NodeID, f Envelope, reply Reply) error {
	return p.send(to, new(f.toQueued()), f.Waker, reply)
}

func (p *Port) send(to message.NodeID, e *queuedFrame, w wake.Waker, reply Reply) error {
	l := p.link(to)
	switch {
	case p.sendsNothing.Load():
		return ErrClosed
	case l == nil:
		return ErrUnknownNode
	}
	e.reply = reply
	return l.send(e, w)
}

const defaultBufferSize = 64 << 20

// SetBufferSize replaces Config.BufferSize. A buffer that is above the new size keeps its frames.
func (p *Port) SetBufferSize(bytes int) { p.bufferSize.Store(int64(cmp.Or(bytes, defaultBufferSize))) }

// BufferSize returns the limit for the frames in memory for one node, in bytes.
func (p *Port) BufferSize() int { return int(p.bufferSize.Load()) }

// SetMembers sets the members of the cluster; the list may include this node. The port keeps one
// link to each other member. The link to a removed member is closed, and its frames fail with
// ErrClosed.
func (p *Port) SetMembers(members []Member) {
	p.updateLinks(members)
	p.changes.Wake()
	p.closeConns(func(c *conn) bool { return c.kind != KindGRPC && p.link(c.peer.Node) == nil })
}

func (p *Port) updateLinks(members []Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return
	}
	former, links := *p.links.Load(), map[message.NodeID]*link{}
	for id, l := range former { // first, as a new member may have the name of a removed one, and with it the metrics
		if slices.ContainsFunc(members, func(m Member) bool { return m.ID == id }) {
			continue
		}
		p.firstSeq = max(p.firstSeq, l.retire())
		for _, name := range []string{bufferedBytes, ackTime, lastAckTime} {
			p.cfg.Metrics.Remove(name, l.label)
		}
	}
	for _, m := range members {
		if m.ID == p.id.Node {
			continue
		}
		if l := former[m.ID]; l != nil {
			l.setMember(m)
			links[m.ID] = l
		} else {
			links[m.ID] = p.startLink(m)
		}
	}
	p.links.Store(&links)
	for id, c := range p.clients {
		if _, ok := p.Address(id); !ok {
			delete(p.clients, id)
			p.wg.Go(func() { c.Close() })
		}
	}
}

const (
	bufferedBytes = "cluster_link_buffered_bytes"
	ackTime       = "cluster_link_ack_microseconds"
	lastAckTime   = "cluster_link_delay_microseconds"
)

// startLink starts the link to a member. The caller has locked mu.
func (p *Port) startLink(m Member) *link {
	// A sequence begins with the incarnation, so that it grows from one process to the next. 2^40
	// frames last 12 days at a million per second.
	p.firstSeq = max(p.firstSeq, uint64(p.id.Incarnation)<<incarnationShift+1)
	l := newLink(p, m, p.firstSeq)
	l.label = metrics.Label{Name: "peer", Value: m.Name}
	l.ackTimes = p.cfg.Metrics.Histogram(ackTime, "Time between sending data to another node and receiving that node's acknowledgement. "+
		"The broker times only one write at a time, so not every write is measured.", metrics.Latencies(), l.label)
	p.cfg.Metrics.Gauge(lastAckTime, "The most recently measured time between sending data to another node and receiving that node's "+
		"acknowledgement. The value is 0 before the first measurement.", l.lastAckMicros.Load, l.label)
	p.cfg.Metrics.Gauge(bufferedBytes, "Bytes that are buffered in memory for another node. "+
		"The buffer holds both unsent data and data that has already been sent.", l.buffered, l.label)
	p.wg.Go(l.run)
	p.wg.Go(l.followSource)
	p.wg.Go(l.keepWatch)
	return l
}

// link returns the link to another member, nil for other nodes.
func (p *Port) link(node message.NodeID) *link {
	return (*p.links.Load())[node]
}

// findMembers returns the other members for whose links is returns true.
func (p *Port) findMembers(is func(*link) bool) (found []message.NodeID) {
	for id, l := range *p.links.Load() {
		if is(l) {
			found = append(found, id)
		}
	}
	return found
}

// Linked returns the nodes with a connected link.
func (p *Port) Linked() []message.NodeID { return p.findMembers((*link).isUp) }

// OtherGeneration returns the members of another generation, because one of the two nodes did not take
// part in a forced recovery. Links and Raft between them are refused until one joins the cluster of the
// other.
func (p *Port) OtherGeneration() []message.NodeID {
	return p.findMembers(func(l *link) bool { return l.otherGeneration.Load() })
}

// noteGeneration records whether a member has another generation than this node. Calls do not show
// it, because they are allowed between generations.
func (p *Port) noteGeneration(node message.NodeID, kind Kind, answer status) {
	if l := p.link(node); l != nil && kind != KindGRPC {
		l.otherGeneration.Store(answer == statusGeneration)
	}
}

// AllowCalls lets Conn reach a node that is not among the members: one that was given up in a recovery and
// still has messages, or a leader that has joined while this node was down.
func (p *Port) AllowCalls(m Member) { p.formerMembers.Store(m.ID, m.Address) }

// Address returns the address at which a member, or a node of AllowCalls, is dialled.
func (p *Port) Address(node message.NodeID) (string, bool) {
	if l := p.link(node); l != nil {
		return l.dialAddress(), true
	}
	a, ok := p.formerMembers.Load(node)
	address, _ := a.(string)
	return address, ok
}

// resolveTarget turns a host:port or a node id into the address to dial and, for a member, the id
// that must answer there.
func (p *Port) resolveTarget(target string) (string, message.NodeID) {
	for id, l := range *p.links.Load() {
		l.mu.Lock()
		address, isTarget := l.route.address, target == id.String() || target == l.member.Address
		l.mu.Unlock()
		if isTarget {
			return address, id
		}
	}
	return target, 0
}

// incarnationShift is the position of the sender's incarnation in the sequence number of a frame.
const incarnationShift = 40
