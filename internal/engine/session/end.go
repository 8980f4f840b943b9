package session

import (
	"context"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// closeReason describes why and how a connection is closed.
type closeReason struct {
	code            packet.Reason
	notify          bool // before closing, send CONNACK if it is due, else DISCONNECT (MQTT 5)
	isRevoked       bool // the client was banned, or its user or certificate revoked, so its will is not published
	text            string
	cause           string // for the log only, never for the client
	serverReference string
}

// isTakeover reports whether another connection or node has the session, or its registration is gone.
func (e *closeReason) isTakeover() bool { return e.notify && e.code == packet.SessionTakenOver }

// isFailure reports whether a job may have ended the connection. That includes a normal DISCONNECT, which the clean-up code of a failing
// worker sends too.
func (e *closeReason) isFailure() bool {
	return !e.notify || e.code == packet.KeepAliveTimeout || e.text == ackTimeoutText
}

// isNormal reports whether the client has disconnected without requesting its will.
func (e *closeReason) isNormal() bool { return !e.notify && e.code == packet.NormalDisconnection }

// closeTimeout limits the time for writing the last packet.
const closeTimeout = time.Second

const (
	ackTimeoutText = "a job was not acknowledged within the ack timeout of its group"
	tooSlowText    = "the client has fallen too far behind its messages; a durable session would keep them on disk"
)

// Close ends the connection for its queue. It implements queue.Consumer.
func (c *conn) Close(reason packet.Reason) {
	e := closeReason{code: reason, notify: true}
	switch reason {
	case queue.AckTimeout:
		e.text = ackTimeoutText
	case queue.TooSlow:
		e.code, e.text = packet.QuotaExceeded, tooSlowText
	default:
	}
	c.terminate(e)
}

// onDisconnect handles DISCONNECT from the client (MQTT 5.0 §3.14).
func (c *conn) onDisconnect(p *packet.Disconnect) (staysOpen bool) {
	c.m.count.received[packet.TypeDisconnect].inc(c.version, p.Reason)
	if p.HasSessionExpiry && p.SessionExpiry != c.expiry && c.isAttached() {
		if c.expiry == 0 { // the rule is in [MQTT-3.14.2-2], the reason code in §3.14.2.2.2
			return c.fail(packet.ProtocolError, "DISCONNECT cannot set a session expiry interval if the interval was 0 in CONNECT")
		}
		c.expiry = c.capExpiry(min(p.SessionExpiry, message.MaxOwnExpiry))
	}
	c.terminate(closeReason{code: p.Reason})
	return false
}

// terminate begins the end of the connection and does not wait: the writer sends the remaining data
// and the reason, and closes the socket. Only the first call has an effect.
func (c *conn) terminate(e closeReason) {
	o := &c.out
	o.mu.Lock()
	if o.closeReason != nil {
		o.mu.Unlock()
		return
	}
	o.closeReason = &e
	o.space.Broadcast()
	for _, t := range c.timers {
		if t != nil {
			t.Stop()
		}
	}
	c.closed.Store(true)
	o.mu.Unlock()
	c.NetConn().SetWriteDeadline(time.Now().Add(closeTimeout))
	c.Wake()
	c.cancel() // after closed is set, since goroutines that see the end of ctx check it
	c.in.Stop()
}

// finish completes the end of the connection after the reader has returned: it detaches from the session,
// releases all resources and closes the socket.
func (c *conn) finish() {
	c.terminate(closeReason{code: packet.UnspecifiedError, cause: connectionLost})
	e := c.out.closeReason // does not change any more
	c.reportClose(e)
	c.wg.Wait() // a SUBSCRIBE in progress must not outlive the session
	c.endProbation(e)
	if c.epoch.Load() != nil { // registered
		c.detachSession(e)
	}
	c.finished.Close()
	<-c.Finished()
	if c.mustLinger() {
		c.NetConn().SetReadDeadline(time.Now().Add(closeTimeout))
		netio.Linger(c.NetConn(), math.MaxInt64)
	}
	c.NetConn().Close()
	if c.isIntercepted() {
		c.reportEndToProgram(e)
	}
}

// detachSession detaches from the queue, which publishes the will. For the last connection of the
// session it also reports the end to the Registrar and to plugins.
func (c *conn) detachSession(e *closeReason) {
	isRefused := c.out.isConnackDue()
	var filters []string
	if c.expiry == 0 && c.listener.Chain.Has(hook.PointOnTopicUnsubscribed) {
		filters = hook.Filters(c.m.cfg.Router.Subscriptions(c.client.ID))
	}
	// Without CONNACK the client has no will (MQTT 5.0 §3.1.2.5).
	if c.will != nil && (isRefused || c.isWillCancelledBy(e)) {
		c.discardWill()
	}
	hasFailed := e.isFailure() && !(e.isNormal() && c.client.ID.Has(message.ReportsResults))
	if c.attachment != nil {
		c.attachment.Detach(queue.DetachOptions{
			Expiry: c.expiry, HasDefaultExpiry: c.version != packet.V5 && c.expiry == c.capExpiry(c.settings.PersistentExpiry), HasFailed: hasFailed,
			Will: c.will, Reason: shorten(e.describe(c.keepAlive)), IsObserver: c.listener.IsObserver,
		})
	}
	if !c.m.removeUnlessLast(c) {
		return
	}
	c.m.cfg.Registrar.OnConnectionEnded(context.Background(), ConnectionEnd{
		ID: c.client.ID, Epoch: *c.epoch.Load(), Durable: c.durable, Expiry: c.expiry, At: c.m.cfg.Clock.Now(),
		Announced: c.announceDisconnect(e, isRefused),
	})
	c.m.removeLast(c)
	if len(filters) > 0 {
		c.listener.Chain.OnTopicUnsubscribed(c.client.ID, filters)
	}
	switch {
	case isRefused, e.isTakeover():
	case c.expiry > 0:
		c.listener.Chain.OnClientOffline(c.client.ID)
	default:
		c.listener.Chain.OnClientGone(c.client.ID)
	}
}

// timerKind is the index of a timer in conn.timers.
type timerKind int

const (
	keepAliveTimer        timerKind = iota
	reauthTimer                     // limits a re-authentication
	lifetimeTimer                   // ends the connection at the time that a plugin has set
	listenerLifetimeTimer           // the same for max_connection_lifetime of the listener
	recheckTimer                    // checks suspended subscriptions
	numTimers
)

// setTimer calls fn after d, unless the connection ends before. It replaces the timer of this kind;
// if d is 0, there is none afterwards.
func (c *conn) setTimer(k timerKind, d time.Duration, fn func()) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if t := c.timers[k]; t != nil {
		t.Stop()
		c.timers[k] = nil
	}
	if d > 0 && c.out.closeReason == nil {
		c.timers[k] = time.AfterFunc(d, fn)
	}
}

// silenceLimit is the time without a packet after which the connection is closed [MQTT-3.1.2-22].
func (c *conn) silenceLimit() time.Duration { return c.keepAlive * 3 / 2 }

// checkKeepAlive closes the connection if no packet has come for silenceLimit, and none is on its way.
// Otherwise it restarts the timer for the remaining time, so that packets cost no timer operation.
func (c *conn) checkKeepAlive() {
	left := c.silenceLimit() - time.Since(c.in.LastPacket().Time())
	if c.busy.Load() {
		left = c.silenceLimit()
	}
	var cause string
	if left <= 0 {
		left, cause = c.extendForUpload()
	}
	if left > 0 {
		c.setTimer(keepAliveTimer, left, c.checkKeepAlive)
		return
	}
	c.m.count.keepaliveExpired[c.versionIndex()].Inc()
	c.terminate(closeReason{code: packet.KeepAliveTimeout, notify: true, cause: cause})
}

// extendForUpload returns how much more time a client gets that is in the middle of a packet, where it cannot send PINGREQ.
// A client that began the packet in time has had at least half of its keep-alive, so that period determines the required bytes.
// Without a minimum, the pings of a WebSocket would keep a silent client connected. cause is for the log.
func (c *conn) extendForUpload() (left time.Duration, cause string) {
	bytes, last := c.in.Inflow.Take()
	required := int64(c.settings.MinUploadRate) * int64(c.keepAlive/time.Second) / 2
	switch {
	case bytes == 0:
		return 0, ""
	case bytes < required:
		return 0, fmt.Sprintf("keep-alive timeout: only %d bytes arrived, too few for min_upload_rate", bytes)
	}
	return c.silenceLimit() - time.Since(last.Time()), ""
}

// Announcer publishes the connects and disconnects of clients. presence.Announcer implements it.
type Announcer interface {
	IsEnabled() bool
	AnnounceConnect(p Presence, cleanStart bool)
	// AnnounceDisconnect returns a channel that is closed when the message has been routed.
	AnnounceDisconnect(p Presence, reason string) <-chan struct{}
}

// Presence describes a connection to an Announcer.
type Presence struct {
	Client      hook.Client
	Local       net.Addr
	Stamp       uint64 // see Registration.Stamp
	ConnectedAt time.Time
	KeepAlive   time.Duration
	Expiry      uint32 // session expiry interval in seconds
}

func (c *conn) isAnnounced() bool {
	return c.m.cfg.Announcer != nil && !c.listener.IsTrusted && c.m.cfg.Announcer.IsEnabled()
}

func (c *conn) describePresence() Presence {
	return Presence{
		Client: c.client, Local: c.NetConn().LocalAddr(), Stamp: c.stamp, ConnectedAt: time.Unix(0, c.startedAt), KeepAlive: c.keepAlive, Expiry: c.expiry,
	}
}

func (c *conn) announceConnect(cleanStart bool) {
	if c.isAnnounced() {
		c.m.cfg.Announcer.AnnounceConnect(c.describePresence(), cleanStart)
	}
}

// announceDisconnect is called for the last connection of a session, and returns ConnectionEnd.Announced. A refused
// connection was never announced, but those with which it shared the session were.
func (c *conn) announceDisconnect(e *closeReason, isRefused bool) <-chan struct{} {
	if !c.isAnnounced() || isRefused && c.mode == queue.Exclusive {
		return nil
	}
	return c.m.cfg.Announcer.AnnounceDisconnect(c.describePresence(), e.classify())
}

// classify returns the reason as one word for programs, in the spelling of EMQX where that has one.
func (e *closeReason) classify() string {
	switch {
	case !e.notify && e.cause == "":
		return "normal"
	case !e.notify:
		return "tcp_closed"
	case e.isTakeover():
		return "takenover"
	case e.isRevoked, e.code == packet.NotAuthorized:
		return "not_authorized"
	case e.code == packet.KeepAliveTimeout:
		return "keepalive_timeout"
	case e.code == packet.AdministrativeAction:
		return "kicked"
	case e.code == packet.ServerShuttingDown, e.code == packet.UseAnotherServer, e.code == packet.ServerMoved:
		return "shutdown"
	}
	return "error"
}
