package session

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/base/ratelimit"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// conn is one client connection. Three kinds of goroutines use it:
//
//   - The reader handles the client's packets, in rounds. While packets are deferred, it takes turns with the goroutine that handles
//     those.
//   - The writer encodes answers and messages, in AppendData.
//   - Any other goroutine may complete an acknowledgement, wake the writer, or call terminate.
//
// The fields before out are used only by the reader, or are constant after CONNACK. Most connections are idle, so the size of a conn
// decides how many fit into memory. Fields that few connections need are therefore behind pointers.
type conn struct {
	// The socket.
	m        *Manager
	listener *ListenerInfo
	in       netio.Reader
	dec      packet.Decoder
	onClosed func() // called after the end of the connection
	ctx      context.Context
	cancel   context.CancelFunc

	// The client.
	protocol
	sessionData
	settings *Settings // those at the begin of the connection, with the modifiers of plugins
	client   hook.Client
	auth     *authExchange     // enhanced authentication; nil without
	batch    *publishBatch     // nil unless PUBLISHes are being handled
	partial  *partialPacket    // nil unless a large packet is being received
	rate     *ratelimit.Bucket // nil until max_message_rate applies
	// jobAnswers has the results of the requests that applyJobRequestEarly has applied, until their packets are handled.
	jobAnswers fifo.Queue[error]

	// Writing, and work that must not block the reader.
	netio.Writer  // of out
	out           output
	round         netio.Round
	retainedTasks *retainedTasks   // nil until the client subscribes
	deferred      *deferredPackets // packets that wait for the cluster; usually nil
	wg            sync.WaitGroup
	received      atomic.Uint64 // number of messages
	sent          atomic.Uint64
	bytesReceived atomic.Uint64
	bytesSent     atomic.Uint64
	busy          atomic.Bool // the reader is handling packets, so the keep-alive does not run
	closed        atomic.Bool
	// intake says whether PUBLISH packets are accepted. Its values begin with intakeOpen.
	intake atomic.Uint32

	finished latch.Latch            // closed when the connection has left its queue
	timers   [numTimers]*time.Timer // guarded by out.mu
}

// protocol is what CONNECT and CONNACK have determined for the packets of a connection.
type protocol struct {
	version         byte
	bridge          bool
	mayOverdraw     bool   // see PublishOptions.MayOverdraw
	problemInfo     bool   // the client accepts reason strings and user properties in all packets
	maxPacket       uint32 // largest packet that the client accepts; 0: any
	keepAlive       time.Duration
	inboundAliases  map[uint16]string // topic aliases chosen by the client
	outboundAliases *outboundAliases  // topic aliases chosen by the broker
}

// sessionData is the part of a connection that belongs to its session. acceptClient and openSession set it.
type sessionData struct {
	mode               queue.DeliverMode // unless Exclusive, several connections may share the session
	durable            bool
	proof              message.Proof                 // of the user name
	previousIncomplete bool                          // see Registration.PreviousIncomplete
	expiry             uint32                        // session expiry interval in seconds
	onResetSeen        func()                        // see Registration.OnResetSeen; nil once it was called
	expectsInbound     func(bool) InboundOutlook     // see Registration.ExpectsInbound; nil after the first QoS 2 PUBLISH
	stamp              uint64                        // see Registration.Stamp
	trustedAt          monotonic.Instant             // see renewTrust; 0 if the connection needs no checks
	startedAt          int64                         // Unix nanoseconds
	epoch              atomic.Pointer[message.Epoch] // of the registration; SetEpoch changes it
	queue              *queue.Queue                  // nil before the connection is attached
	attachment         *queue.Attachment
	will               *queue.Will
	handoverWait       *HandoverWait               // see Registration.HandoverWait
	restriction        atomic.Pointer[restriction] // usually nil
}

func newConn(m *Manager, nc net.Conn, l *ListenerInfo, onClosed func()) *conn {
	c := &conn{m: m, listener: l, onClosed: onClosed}
	c.problemInfo = true
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.Init(c, nc)
	c.in.Init(c, &c.Writer, &m.group)
	c.settings = l.adjustSettings(m.cfg.Settings())
	c.dec = packet.Decoder{Reuse: true, MaxLevels: c.settings.TopicMaxDepth, MaxSize: packetLimit(c.settings.MaxMessageSize)}
	if n := packetLimit(c.settings.MaxConnectSize); n > 0 && (c.dec.MaxSize == 0 || n < c.dec.MaxSize) {
		c.dec.MaxSize = n // until onConnect sets the limit for other packets
	}
	c.out.space.L = &c.out.mu
	if c.isIntercepted() {
		l.Transport.Disconnect, l.Transport.IsEnding = c.disconnectForProgram, c.closed.Load
		l.Transport.DisconnectAfterAcks = c.disconnectAfterAcks
	}
	return c
}

// packetLimit converts max_message_size, a remaining length, to the size of a packet with its fixed
// header.
func packetLimit(remaining int) uint32 {
	if remaining <= 0 || remaining >= packet.MaxRemaining {
		return 0
	}
	header := 2
	for n := remaining; n >= 128; n >>= 7 {
		header++
	}
	return uint32(remaining + header)
}

// isAttached reports whether CONNECT was accepted, so that the connection has the queue of its session.
func (c *conn) isAttached() bool { return c.queue != nil }

// protocolLevel returns the protocol level as session show prints it, with the bridge bit.
func (c *conn) protocolLevel() int {
	if c.bridge {
		return int(c.version) | 0x80
	}
	return int(c.version)
}

// versionIndex returns the index of the counters for the protocol version.
func (c *conn) versionIndex() int {
	if c.version == packet.V5 {
		return v5
	}
	return v4
}

// onReadError ends the connection after an error or the end of the input.
func (c *conn) onReadError(err error) {
	if c.closed.Load() {
		return
	}
	switch {
	case !c.isAttached() && errors.Is(err, os.ErrDeadlineExceeded):
		c.m.count.socketCloseTimeout.Inc()
		c.fail(packet.NotAuthorized, "authentication took too long") // the client gets this only if it has sent CONNECT
	case c.partial != nil && errors.Is(err, os.ErrDeadlineExceeded):
		c.fail(packet.QuotaExceeded, "a large packet arrived too slowly while the node was short of memory")
	case !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && !errors.Is(err, io.ErrClosedPipe):
		c.m.count.socketError.Inc()
	}
	c.terminate(closeReason{code: packet.UnspecifiedError, cause: connectionLost})
}

// handlePackets handles all complete packets in b and returns their size.
func (c *conn) handlePackets(b []byte) (size int, staysOpen bool) {
	c.lockPackets()
	defer c.unlockPackets()
	for handled := 0; ; {
		if c.closed.Load() {
			return size, false
		}
		p, n, err := c.dec.Decode(b[size:])
		if err != nil {
			c.refuseInvalidPacket(err, b[size:])
			return size, false
		}
		if p == nil {
			return size, true
		}
		if t := c.m.tracer.Load(); t != nil {
			c.traceReceived(*t, p)
		}
		if c.onResetSeen != nil {
			c.onResetSeen()
			c.onResetSeen = nil
		}
		encoded := b[size : size+n]
		if c.isIntercepted() && c.listener.Chain.Interests().ReadsPackets {
			p, encoded = c.showPacket(p, encoded)
			if p == nil {
				return size, false
			}
		}
		staysOpen = c.handleOrDefer(p, encoded)
		size += n
		if !staysOpen {
			return size, false
		}
		handled++
		if c.round.IsFull(handled) {
			c.round.Restart(&c.Writer, &c.in.Share)
			handled = 0
		}
	}
}

// handleOrDefer handles a packet now, or stores it behind the deferred ones.
func (c *conn) handleOrDefer(p packet.Packet, encoded []byte) (staysOpen bool) {
	if c.deferred == nil && c.expectsInbound == nil && c.isAttached() { // the usual packets then need fewer questions
		switch p := p.(type) {
		case *packet.Ack:
			return c.onAck(p)
		case *packet.Publish:
			if !isJobRequest(p.Topic) && !c.isPaused() && c.renewTrust() {
				return c.onPublish(p)
			}
		}
	}
	c.applyJobRequestEarly(p)
	isDeferred := c.hasToWait(p) && c.deferPacket(p, encoded)
	return isDeferred || c.handlePacket(p)
}

// refuseInvalidPacket ends the connection after a packet that cannot be decoded. b begins with that packet.
func (c *conn) refuseInvalidPacket(err error, b []byte) {
	var pe *packet.Error
	if !errors.As(err, &pe) {
		pe = &packet.Error{Reason: packet.UnspecifiedError}
	}
	c.m.log.Debug("connection sent an invalid packet", "peer", c.listener.Peer, "client", c.client.ID.String(), "error", err)
	if pe.Reason == packet.PacketTooLarge {
		c.m.count.invalidSize[c.versionIndex()].Inc()
		if pe.Type == packet.TypePublish {
			c.m.cfg.Losses.Add(loss.Loss{Reason: loss.TooLarge, Client: c.client.ID})
		}
	}
	if pe.Reason == packet.TopicNameInvalid || pe.Reason == packet.TopicFilterInvalid {
		c.m.count.invalidTopic[c.versionIndex()].Inc()
	}
	if !c.isAttached() && pe.Version != 0 {
		c.version = pe.Version
		c.out.setConnackDue()
	}
	end := closeReason{code: pe.Reason, notify: true, text: pe.Msg}
	if c.version == 0 {
		end.cause = explainFirstBytes(b)
	}
	c.terminate(end)
}

// fail ends the connection and sends the reason to the client, as far as its protocol version allows. It always returns false, so that a
// handler can return its result.
func (c *conn) fail(r packet.Reason, text string) (staysOpen bool) {
	c.terminate(closeReason{code: r, notify: true, text: text})
	return false
}

// handlePacket passes one packet to its handler. SUBSCRIBE and UNSUBSCRIBE never get here, because they are always deferred.
func (c *conn) handlePacket(p packet.Packet) (staysOpen bool) {
	if !c.isAttached() {
		switch p.(type) {
		case *packet.Connect, *packet.Auth, *packet.Disconnect:
		default:
			return c.fail(packet.ProtocolError, "the client sent a packet other than AUTH before CONNACK") // [MQTT-3.1.2-30]
		}
	}
	switch p := p.(type) {
	case *packet.Publish:
		return c.onPublish(p)
	case *packet.Ack:
		return c.onAck(p)
	case *packet.Pingreq:
		c.m.count.pingreqReceived[c.versionIndex()].Inc()
		c.m.count.pingrespSent[c.versionIndex()].Inc()
		return c.send(c.round.Waker(), &packet.Pingresp{})
	case *packet.Disconnect:
		return c.onDisconnect(p)
	case *packet.Auth:
		c.round.Yield() // the plugin may take long
		return c.onAuth(p)
	case *packet.Connect: // the decoder accepts only one
		return c.onConnect(p)
	}
	return c.fail(packet.ProtocolError, "unexpected packet")
}

// yieldBeforeHook ends the round if a hook of the PUBLISH path may wait.
func (c *conn) yieldBeforeHook(p hook.Point) {
	if c.listener.Chain.MayWait(p) {
		c.round.Yield()
	}
}

// OnData implements netio.Handler. A panic ends the connection.
func (c *conn) OnData(b []byte, n int) (size int, open bool) {
	c.m.count.bytesReceived.Add(n)
	c.bytesReceived.Add(uint64(n))
	c.busy.Store(true)
	c.m.runGuarded(c, func() { size, open = c.handlePackets(b) })
	if size > 0 {
		c.releasePartial()
	} else if open {
		open = c.chargePartial(b)
	}
	c.busy.Store(false)
	return size, open
}

// OnIdle implements netio.Handler.
func (c *conn) OnIdle() {
	if c.attachment != nil {
		c.attachment.Trim()
	}
}

// OnEnd implements netio.Handler.
func (c *conn) OnEnd(err error) {
	c.m.runGuarded(c, func() {
		if err != nil {
			c.awaitDeferred(readerEnded)                              // packets received before the error still take effect
			if c.will != nil && !c.closed.Load() && !c.renewTrust() { // the end of a connection can arrive late too
				c.verifyOwner()
			}
			c.onReadError(err)
		}
	})
	c.releasePartial()
	c.m.runGuarded(c, c.finish)
	c.m.removeConn(c)
}

// connectTimeout returns the time that the client has for CONNECT. From that of a silent connection it
// subtracts the time for which the operating system has withheld it. At least half of the timeout
// remains, because the connection may not have been withheld.
func (c *conn) connectTimeout() time.Duration {
	d := c.settings.ConnectTimeout
	if c.in.IsSilent() && c.listener.Peer.IsValid() {
		return max(d-c.m.cfg.AcceptDelay, d/2)
	}
	return d
}

// connTask is a function that runs beside the reader of c. finish waits for it.
type connTask struct {
	c  *conn
	fn func()
}

// Run implements netio.Task.
func (e *connTask) Run() {
	defer e.c.wg.Done()
	e.c.m.runGuarded(e.c, e.fn)
}

// spawn runs fn in another goroutine. finish waits for fn, and a panic in fn closes only this
// connection.
func (c *conn) spawn(fn func()) {
	c.wg.Add(1)
	c.m.group.Go(&connTask{c, fn})
}
