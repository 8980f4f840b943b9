package session

import (
	"cmp"
	"crypto/rand"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// onConnect handles CONNECT, the first packet. A refused client does not affect an existing
// session.
func (c *conn) onConnect(p *packet.Connect) (staysOpen bool) {
	c.version, c.bridge = p.Version, p.Bridge
	c.m.count.connectReceived[c.versionIndex()].Inc()
	c.limitPackets(packetLimit(c.settings.MaxMessageSize))
	c.maxPacket, c.problemInfo = p.MaximumPacketSize, p.RequestProblem
	c.out.setConnackDue()
	c.client.ID = message.SessionID{Mountpoint: c.listener.Mountpoint, ClientID: p.ClientID}
	c.client.Username = cmp.Or(c.listener.Identity, p.Username)
	if c.listener.isFull {
		c.m.clientLog.write(c.newIncident(clientRefused, noRoom))
		return c.refuse(deny(packet.ConnectionRateExceeded, noRoom))
	}
	assigned, res := c.identifyClient(p)
	switch {
	case !res.Allowed():
		return c.refuse(res)
	case !c.pauseFrequentClient():
		return false
	}
	if res := c.m.checkAvailable(); !res.Allowed() {
		return c.refuse(res)
	}
	if res := c.checkBan(); !res.Allowed() { // before any plugin is asked
		return c.refuse(res)
	}
	if p.HasAuthMethod {
		return c.authenticate(p, assigned)
	}
	return c.acceptClient(p, assigned)
}

// acceptClient handles CONNECT after enhanced authentication, if there is any: it asks the plugins,
// registers the session, opens the queue and sends CONNACK.
func (c *conn) acceptClient(p *packet.Connect, assigned string) (staysOpen bool) {
	c.in.SetTimeout(0)
	r := c.newRegisterHook(p)
	c.client = r.Client
	anonymous := c.settings.AllowAnonymous || c.listener.Anonymous
	if res := c.listener.Chain.AuthOnRegister(c.ctx, r, anonymous); !res.Allowed() {
		return c.refuse(res)
	}
	c.client, c.proof = r.Client, r.Proof
	if res := checkReservedID(c.client.ID); !res.Allowed() && !c.listener.IsTrusted { // after the plugins, which may change the id
		return c.refuse(res)
	}
	if assigned != "" { // [MQTT-3.2.2-16]
		assigned = c.client.ID.ClientID
	}
	c.applyModifiers(r.Modifiers)
	c.client.AcceptsWideFilters = !c.listener.IsTrusted && c.settings.AllowWideSubscriptions
	if res := c.authorizeWill(p.Will); !res.Allowed() {
		return c.refuse(res.Because("will on " + p.Will.Topic + ": " + cmp.Or(res.Cause, res.Reason.String())))
	}
	keep := r.KeepAlive
	limit := c.settings.ServerKeepAlive
	exceedsLimit := limit > 0 && (keep == 0 || keep > limit)
	if c.version == packet.V5 && exceedsLimit {
		keep = limit // finishConnect informs the client, which MQTT 3 has no field for
	}
	c.keepAlive = time.Duration(keep) * time.Second
	if p.ClientID != "" { // an assigned client id cannot be shared
		c.mode = c.settings.DeliverMode
	}
	c.expiry = c.capExpiry(c.chooseSessionExpiry(r))
	c.durable = c.expiry > 0
	present, staysOpen := c.openSession(r, p)
	if !staysOpen {
		return false
	}
	c.finishConnect(p, r, assigned, present)
	c.startProbationTimer()
	return true
}

// refuse ends the connection with the reason of a plugin or of the broker. The cause appears in the log
// only.
func (c *conn) refuse(r hook.Result) (staysOpen bool) {
	kind := packet.TypeDisconnect
	if c.out.isConnackDue() {
		kind = packet.TypeConnack
	}
	reason := packet.ServerReason(kind, r.Reason, packet.NotAuthorized) // [MQTT-3.2.2-8] [MQTT-3.14.2-1]
	c.terminate(closeReason{code: reason, notify: true, text: r.Text, cause: r.Cause, serverReference: r.ServerReference})
	return false
}

// identifyClient checks protocol level and client id. It assigns an id if CONNECT has none and the
// version allows that.
func (c *conn) identifyClient(p *packet.Connect) (assigned string, r hook.Result) {
	allowed := c.listener.AllowedVersions
	level := byte(c.protocolLevel())
	if len(allowed) == 0 {
		allowed = []byte{packet.V31, packet.V311, packet.V31 | 0x80, packet.V311 | 0x80}
	}
	if !slices.Contains(allowed, level) {
		return "", deny(packet.UnsupportedProtocolVersion, "protocol level %d is not in allowed_protocol_versions of the listener", level)
	}
	if p.HasAuthMethod && !slices.Contains(c.settings.AuthMethods, p.AuthMethod) { // [MQTT-4.12.0-1]
		return "", deny(packet.BadAuthenticationMethod, "authentication method %q is not in authentication_methods", p.AuthMethod)
	}
	name := p.ClientID
	if name == "" {
		if p.Version == packet.V31 || p.Version == packet.V311 && !p.CleanStart { // [MQTT-3.1.3-8]
			return "", deny(packet.ClientIdentifierNotValid, "the client id is empty; "+
				"MQTT 3.1.1 allows an empty id only with a clean session, and MQTT 3.1 never allows it")
		}
		name = "anon-" + rand.Text()
		if p.Version == packet.V5 { // [MQTT-3.1.3-7]
			assigned = name
		}
	} else if res := c.settings.checkClientIDSize(name); !res.Allowed() {
		return "", res
	}
	c.client.ID.ClientID = name
	return assigned, hook.Allow()
}

func (c *conn) newRegisterHook(p *packet.Connect) *hook.Register {
	r := &hook.Register{
		Client: hook.Client{
			ID: c.client.ID, Username: p.Username, HasUsername: p.HasUsername, Version: p.Version,
			Connection: &c.listener.Connection,
		},
		Password: p.Password, HasPassword: p.HasPassword, CleanStart: p.CleanStart, KeepAlive: p.KeepAlive,
		SessionExpiry: p.SessionExpiry, HasSessionExpiry: p.HasSessionExpiry, User: p.User,
		Gone: func() bool { return netio.PeerClosed(c.NetConn()) }, Connect: p,
	}
	if c.listener.Identity != "" {
		r.Client.Username, r.Client.HasUsername = c.listener.Identity, true
		r.HasCertifiedName = true
	}
	if x := c.auth; x != nil {
		r.Method = x.method
		if x.step != nil {
			r.State = x.step.State
		}
		if x.provedUser != "" {
			r.Client.Username, r.Client.HasUsername = x.provedUser, true
		}
	}
	return r
}

// applyModifiers applies the limits that plugins have set for this client.
func (c *conn) applyModifiers(m *hook.RegisterModifiers) {
	if m != nil {
		if d := m.MaxConnectionLifetime; d != nil {
			c.limitLifetime(lifetimeTimer, *d, m.LifetimeCause)
		}
		c.settings = c.settings.withModifiers(m)
		c.limitPackets(packetLimit(c.settings.MaxMessageSize))
	}
	c.limitLifetime(listenerLifetimeTimer, c.listener.MaxConnectionLifetime, "")
}

// limitLifetime ends the connection after d. It replaces the limit of an earlier call with this timer;
// 0 removes it.
func (c *conn) limitLifetime(k timerKind, d time.Duration, cause string) {
	c.setTimer(k, d, func() {
		c.m.count.lifetimeExpired[c.versionIndex()].Inc()
		c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: cmp.Or(cause, "the connection has reached max_connection_lifetime")})
	})
}

// chooseSessionExpiry returns the session expiry interval in seconds. It clears CleanStart if
// connections may share the session.
func (c *conn) chooseSessionExpiry(r *hook.Register) uint32 {
	if c.mode != queue.Exclusive { // a connection must not end the session of the others
		r.CleanStart = false
	}
	switch {
	case c.mode != queue.Exclusive && r.SessionExpiry == 0:
		return c.settings.PersistentExpiry
	case r.HasSessionExpiry:
		return min(r.SessionExpiry, message.MaxOwnExpiry)
	case c.version == packet.V5 || r.CleanStart:
		return 0
	}
	return c.settings.PersistentExpiry
}

// expandResponseInfo returns response_information for this client. The levels %c, %u and %m are
// replaced by client id, user name and mountpoint. The result is empty if one of these cannot be a
// topic level.
func (c *conn) expandResponseInfo() string {
	values := map[string]string{"%c": c.client.ID.ClientID, "%u": c.client.Username, "%m": c.client.ID.Mountpoint}
	levels := strings.Split(c.settings.ResponseInformation, "/")
	for i, level := range levels {
		if value, ok := values[level]; ok {
			if value == "" || strings.ContainsAny(value, "/+#") {
				return ""
			}
			levels[i] = value
		}
	}
	return strings.Join(levels, "/")
}

// finishConnect sends CONNACK and starts the keep-alive timer.
func (c *conn) finishConnect(p *packet.Connect, r *hook.Register, assigned string, present bool) {
	ack := &packet.Connack{SessionPresent: present, Reason: packet.Success}
	if c.version == packet.V5 {
		if keep := uint16(c.keepAlive / time.Second); keep != p.KeepAlive {
			ack.ServerKeepAlive, ack.HasServerKeepAlive = keep, true
		}
		ack.AssignedClientID = assigned
		if (r.HasSessionExpiry || c.mode != queue.Exclusive) && c.expiry != min(p.SessionExpiry, message.MaxOwnExpiry) {
			ack.SessionExpiry, ack.HasSessionExpiry = c.expiry, true
		}
		if n := c.settings.ReceiveMaxBroker; n > 0 && n < 65535 {
			ack.ReceiveMaximum = uint16(n)
		}
		ack.MaximumPacketSize = c.dec.MaxSize
		ack.TopicAliasMaximum = uint16(c.settings.TopicAliasMaxClient)
		c.outboundAliases = newOutboundAliases(p.TopicAliasMaximum, c.settings.TopicAliasMaxBroker)
		if r.Modifiers != nil {
			ack.User = r.Modifiers.User
		}
		if len(p.User) > 0 && c.m.cfg.ConnackProperties != nil {
			ack.User = slices.Concat(ack.User, c.m.cfg.ConnackProperties(r))
		}
		if p.RequestResponse { // [MQTT-3.1.2-28]
			ack.ResponseInfo = c.expandResponseInfo()
		}
		if x := c.auth; x != nil { // [MQTT-4.12.0-5]
			ack.AuthMethod, ack.AuthData = x.method, x.step.Answer.Data
			ack.User = slices.Concat(ack.User, x.step.Answer.User)
		}
	}
	if !c.sendConnack(ack) {
		return
	}
	c.round.Flush() // the hooks below may take long
	if c.keepAlive > 0 {
		c.setTimer(keepAliveTimer, c.silenceLimit(), c.checkKeepAlive)
	}
	i := c.newIncident(clientConnected, "")
	i.routine, i.detail = true, slog.Int("protocol", c.protocolLevel())
	c.m.clientLog.write(i)
	c.announceConnect(r.CleanStart)
	r.Connack = ack
	c.listener.Chain.OnRegister(r)
	c.listener.Chain.OnClientWakeup(c.client.ID)
}

// authExchange is the state of enhanced authentication (MQTT 5.0 §4.12), for a CONNECT with an
// authentication method. Only the reader uses it.
type authExchange struct {
	method string
	// connect is the CONNECT until the first exchange succeeds, nil afterwards. assignedID is for
	// its CONNACK.
	connect    *packet.Connect
	assignedID string
	// step has the last AUTH of the current exchange; nil between exchanges.
	step       *hook.Auth
	rounds     int
	provedUser string // user name that the method has proved
}

// authenticate begins the exchange for CONNECT. mqtt_connect_timeout limits the whole exchange.
func (c *conn) authenticate(p *packet.Connect, assigned string) (staysOpen bool) {
	c.client = c.newRegisterHook(p).Client
	c.auth = &authExchange{method: p.AuthMethod, connect: p, assignedID: assigned}
	return c.beginAuth(p.AuthData, p.User, false)
}

func (c *conn) beginAuth(data []byte, user []message.UserProperty, again bool) (staysOpen bool) {
	x := c.auth
	x.rounds = 0
	x.step = &hook.Auth{Client: c.client, Method: x.method, Reauthenticate: again, Connect: x.connect}
	return c.runAuthStep(data, user)
}

// onAuth handles AUTH.
func (c *conn) onAuth(p *packet.Auth) (staysOpen bool) {
	c.m.count.received[packet.TypeAuth].inc(c.version, p.Reason)
	x := c.auth
	switch {
	case x == nil: // [MQTT-4.12.0-7]
		return c.fail(packet.ProtocolError, "AUTH is not allowed because CONNECT named no authentication method")
	case p.Method != x.method: // [MQTT-4.12.0-5] [MQTT-4.12.1-1]
		return c.fail(packet.BadAuthenticationMethod, "the authentication method differs from the one in CONNECT")
	case (p.Reason == packet.ReAuthenticate) == (x.step != nil): // [MQTT-4.12.0-3]
		return c.fail(packet.ProtocolError, "the reason code in the AUTH packet is not valid at this step of the authentication")
	case x.step == nil:
		// The client may send other packets meanwhile, so the limit is a timer.
		c.setTimer(reauthTimer, c.settings.ConnectTimeout, func() { c.fail(packet.NotAuthorized, "re-authentication took too long") })
		return c.beginAuth(p.Data, p.User, true)
	}
	return c.runAuthStep(p.Data, p.User)
}

// runAuthStep passes data from the client to the plugins and sends their answer.
func (c *conn) runAuthStep(data []byte, user []message.UserProperty) (staysOpen bool) {
	x := c.auth
	x.rounds++
	if x.rounds > c.settings.AuthMaxRounds {
		c.m.count.authRounds.Inc()
		return c.fail(packet.NotAuthorized, "authentication needs more steps than authentication_max_rounds allows")
	}
	x.step.Data, x.step.User = data, user
	res := c.listener.Chain.OnAuth(c.ctx, x.step)
	x.step.Connect = nil
	if !res.Allowed() {
		return c.refuse(res) // [MQTT-4.12.0-4] [MQTT-4.12.1-2]
	}
	if x.step.Answer.Continue { // [MQTT-4.12.0-2]
		return c.sendAuth(packet.ContinueAuthentication)
	}
	return c.finishAuth()
}

// finishAuth ends a successful exchange: the first with CONNACK, a re-authentication with AUTH.
func (c *conn) finishAuth() (staysOpen bool) {
	x := c.auth
	name := x.step.Answer.Username
	if p := x.connect; p != nil {
		if c.listener.Identity != "" && name != "" && name != c.listener.Identity {
			return c.fail(packet.NotAuthorized, "the user name differs from the one in the client certificate")
		}
		x.connect, x.provedUser = nil, name
		staysOpen = c.acceptClient(p, x.assignedID)
		x.step = nil // after CONNACK, which contains data of the step
		return staysOpen
	}
	if name != x.provedUser {
		return c.fail(packet.NotAuthorized, "re-authentication cannot change the user of a connection")
	}
	if x.step.Answer.CheckSubscriptions {
		if res := c.authorizeAfterAuth(); !res.Allowed() {
			return c.refuse(res)
		}
	}
	c.setTimer(reauthTimer, 0, nil)
	if a := &x.step.Answer; a.MaxConnectionLifetime != nil {
		c.limitLifetime(lifetimeTimer, *a.MaxConnectionLifetime, a.LifetimeCause)
	}
	staysOpen = c.sendAuth(packet.Success)
	x.step = nil
	return staysOpen
}

// sendAuth sends AUTH with the method of CONNECT [MQTT-4.12.0-5].
func (c *conn) sendAuth(r packet.Reason) (staysOpen bool) {
	a := &c.auth.step.Answer
	c.m.count.sent[packet.TypeAuth].inc(c.version, r)
	return c.send(c.round.Waker(), &packet.Auth{Reason: r, Method: c.auth.method, Data: a.Data, User: a.User})
}

// maxRefusedConnect limits the size of a CONNECT that is refused because of max_connections, in
// bytes.
const maxRefusedConnect = 16 << 10

// RefuseConnect refuses a client because its listener has reached max_connections: CONNECT is answered with
// code 3, server unavailable (MQTT 5: 0x9F, connection rate exceeded). If the first packet
// is not a valid CONNECT, RefuseConnect returns false; another packet gets no answer [MQTT-3.1.0-1]. The
// caller sets a deadline and closes nc.
func (m *Manager) RefuseConnect(nc net.Conn, l *ListenerInfo) bool {
	l.isFull = true
	c := newConn(m, borrowedConn{nc}, l, nil)
	c.dec.MaxSize = maxRefusedConnect
	c.in.Init(refusedConn{c}, &c.Writer, &m.group)
	c.in.Run()
	<-c.Finished()
	return c.out.closeReason.cause == noRoom
}

// refusedConn is a connection that the Manager does not know.
type refusedConn struct{ *conn }

// OnEnd implements netio.Handler.
func (c refusedConn) OnEnd(err error) { c.onReadError(err) }

// borrowedConn is a connection that another package closes, after a deadline of its own.
type borrowedConn struct{ net.Conn }

func (borrowedConn) Close() error                     { return nil }
func (borrowedConn) SetReadDeadline(time.Time) error  { return nil }
func (borrowedConn) SetWriteDeadline(time.Time) error { return nil }
