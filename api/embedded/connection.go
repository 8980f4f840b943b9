package embedded

import (
	"io"
	"reflect"
	"sync/atomic"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file implements hook.ConnectInterceptor.

// httpListener is the Net.Listener of a client that publishes over HTTP.
const httpListener = "http"

// stage is the progress of a connection.
type stage uint8

const (
	connecting  stage = iota
	admitted          // it counts against MaximumClients
	established       // it is in Server.Clients, and its end is reported
)

// connection is the Transport.State of a client.
type connection struct {
	plugin    *plugin
	client    *mqtt.Client
	transport *hook.Transport
	connect   *packets.Packet // nil from OnSessionEstablished on
	stage     stage
	// applied has the fields of the client that the broker has taken over.
	applied       clientSettings
	isChangedLate atomic.Bool
	// isStoppedByBroker says that Client.Stop was not called by the program first.
	isStoppedByBroker atomic.Bool
	// former is the previous connection with this client id, while its end may not be reported yet.
	former *connection
	// isReplacedByClean says that a connection with a clean start has taken over, and reported is closed after OnDisconnect.
	isReplacedByClean atomic.Bool
	reported          latch.Latch
	endError          error // for OnDisconnect and EstablishConnection
	// requested is the argument of DisconnectClient, if that was called.
	requested atomic.Pointer[packets.Code]
	// payloadCopy is the payload that OnPublish has received for the current message.
	payloadCopy []byte
	sent        sentFields
	reports     reportQueue
}

func findConnection(c *hook.Client) *connection { return c.Connection.Transport.State.(*connection) }

func (c *connection) disconnect(code packets.Code) {
	c.requested.CompareAndSwap(nil, &code)
	if c.reports.holdsAck.Load() { // mochi acknowledges a message before OnPublished
		c.transport.DisconnectAfterAcks(packet.Reason(code.Code), code.Reason)
	} else {
		c.transport.Disconnect(packet.Reason(code.Code), code.Reason)
	}
}

func (p *plugin) InterceptConnect(r *hook.Register) hook.Result {
	if r.Client.Connection.Transport == nil {
		r.Client.Connection.Transport = &hook.Transport{Listener: httpListener}
	}
	t := r.Client.Connection.Transport
	if !t.IsAdopted && !p.isOpen.Load() {
		return hook.Deny(packet.ServerUnavailable, "").Because("the program has not called Serve yet")
	}
	if r.Client.Version < p.s.Options.Capabilities.MinimumProtocolVersion && t.Conn != nil {
		return hook.Deny(packet.UnsupportedProtocolVersion, "").Because("the protocol version is below Capabilities.MinimumProtocolVersion")
	}
	c := p.ensureConnection(t)
	c.parseConnect(r)
	if t.Conn != nil && p.s.isFull() { // before the hooks, as in mochi
		return refuseForMaximum()
	}
	if err := p.hooks.OnConnect(c.client, *c.connect); err != nil {
		return refuseWith("OnConnect", err)
	}
	res := hook.Pass()
	if p.hooks.has(mqtt.OnConnectAuthenticate) {
		if !p.hooks.OnConnectAuthenticate(c.client, *c.connect) {
			return refuseLogin(r.Client.Version)
		}
		res = hook.Allow()
	}
	if refusal := c.copyChangesTo(r); refusal.Verdict == hook.Refuse {
		return refusal
	}
	return res
}

func refuseForMaximum() hook.Result {
	return hook.Deny(packet.ServerBusy, "").Because("the node has reached Capabilities.MaximumClients")
}

// refuseLogin has mochi's codes.
func refuseLogin(version byte) hook.Result {
	res := hook.DenyCredentials().Because("OnConnectAuthenticate refuses it")
	if version < packet.V5 {
		res.Reason = packet.NotAuthorized
	}
	return res
}

// ensureConnection creates the client at the first call for a connection. It has no id until parseConnect.
func (p *plugin) ensureConnection(t *hook.Transport) *connection {
	if c, ok := t.State.(*connection); ok {
		return c
	}
	c, nc := &connection{plugin: p, transport: t}, t.Conn
	if accepted, ok := nc.(*acceptedConn); ok {
		accepted.state, nc = c, accepted.Conn
	}
	c.client = p.factory.NewClient(nc, t.Listener, "", false)
	c.reports.init(c)
	t.State = c
	if t.Conn != nil {
		p.connections.Store(c.client, c)
	}
	return c
}

func (c *connection) parseConnect(r *hook.Register) {
	c.connect = convertConnect(r)
	c.client.ParseConnect(c.transport.Listener, *c.connect)
	if peer := r.Client.Connection.Peer; peer.IsValid() { // it may come from the PROXY protocol
		c.client.Net.Remote = peer.String()
	}
	c.applied = c.readSettings()
}

func (p *plugin) ConfirmConnect(r *hook.Register) hook.Result {
	c := findConnection(&r.Client)
	if c.client.ID != r.Client.ID.ClientID { // another plugin has changed it
		c.client.ID = r.Client.ID.ClientID
	}
	if string(c.client.Properties.Username) != r.Client.Username {
		c.client.Properties.Username = []byte(r.Client.Username)
	}
	if c.transport.Conn == nil {
		return hook.Pass()
	}
	if !p.s.admitClient() {
		return refuseForMaximum()
	}
	c.stage = admitted
	p.hooks.OnSessionEstablish(c.client, *c.connect)
	return c.copyChangesTo(r)
}

func (p *plugin) OnSessionOpened(client *hook.Client, subs []message.Subscription) {
	c := findConnection(client)
	for _, sub := range subs {
		c.client.State.Subscriptions.Add(sub.Filter, convertSubscription(sub))
	}
	c.stage = established
	p.clientsMu.Lock()
	defer p.clientsMu.Unlock()
	previous, _ := p.s.Clients.Get(c.client.ID)
	if found, ok := p.connections.Load(previous); ok && found.(*connection).transport.IsEnding() {
		c.former = found.(*connection)
		c.former.isReplacedByClean.Store(c.connect.Connect.Clean)
		markTakenOver(previous)
	}
	p.s.Clients.Add(c.client)
}

// markTakenOver makes Client.IsTakenOver return true. mochi has no method for that.
func markTakenOver(cl *mqtt.Client) {
	(*atomic.Bool)(reflect.ValueOf(&cl.State).Elem().FieldByName("isTakenOver").Addr().UnsafePointer()).Store(true)
}

// maxFormerWait limits the time for which a new connection waits for OnDisconnect of the one that it replaces.
const maxFormerWait = time.Second

// awaitFormer lets the hooks see the end of the former connection first, so that a record of presence ends as online.
func (c *connection) awaitFormer() {
	if c.former == nil {
		return
	}
	select {
	case <-c.former.reported.Done():
	case <-time.After(maxFormerWait):
	}
	c.former = nil
}

// OnRegister implements the plugin interface of that name.
func (p *plugin) OnRegister(r *hook.Register) {
	c := findConnection(&r.Client)
	pk := c.connect
	c.connect = nil
	c.awaitFormer()
	p.hooks.OnSessionEstablished(c.client, *pk)
	c.refuseLateChange()
}

func (p *plugin) OnConnectionEnd(t *hook.Transport, e hook.End) {
	c, ok := t.State.(*connection)
	if !ok {
		return
	}
	if c.stage >= admitted {
		p.s.releaseClient()
	}
	c.refuseLateChange()
	if e.By == hook.EndedByBroker && e.Reason == packet.SessionTakenOver {
		markTakenOver(c.client)
	}
	c.isStoppedByBroker.Store(!c.client.Closed())
	c.client.Stop(c.explainEnd(e)) // it keeps the cause of an earlier call
	if isNormal := e.By == hook.EndedByClient && e.Reason == packet.NormalDisconnection; !isNormal {
		c.endError = c.client.StopCause()
	}
	if c.stage == established {
		c.reports.finish(func() { p.reportDisconnect(c, e) })
	} else {
		p.connections.Delete(c.client)
		c.reported.Close()
	}
}

// explainEnd returns the value for Client.StopCause. Programs compare it with mochi's variables.
func (c *connection) explainEnd(e hook.End) error {
	if e.By == hook.EndedByNetwork {
		return io.EOF
	}
	if code := c.requested.Load(); code != nil && code.Code == byte(e.Reason) {
		return *code
	}
	for _, code := range []packets.Code{
		packets.CodeDisconnect, packets.CodeDisconnectWillMessage, packets.ErrNotAuthorized, packets.ErrBadUsernameOrPassword, packets.ErrServerShuttingDown,
		packets.ErrKeepAliveTimeout, packets.ErrSessionTakenOver, packets.ErrAdministrativeAction, packets.ErrUseAnotherServer,
	} {
		if code.Code == byte(e.Reason) {
			return code
		}
	}
	return packets.Code{Code: byte(e.Reason), Reason: e.Cause}
}

func (p *plugin) reportDisconnect(c *connection, e hook.End) {
	cl := c.client
	defer c.reported.Close()
	defer p.removeClient(c)
	p.hooks.OnDisconnect(cl, c.endError, e.EndsSession)
	if !e.EndsSession && !c.isReplacedByClean.Load() {
		return
	}
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Unsubscribe}}
	for filter, sub := range cl.State.Subscriptions.GetAll() {
		pk.Filters = append(pk.Filters, sub)
		cl.State.Subscriptions.Delete(filter)
	}
	p.hooks.OnUnsubscribed(cl, pk)
}

func (p *plugin) removeClient(c *connection) {
	p.clientsMu.Lock()
	defer p.clientsMu.Unlock()
	p.connections.Delete(c.client)
	if current, _ := p.s.Clients.Get(c.applied.ID); current == c.client {
		p.s.Clients.Delete(c.applied.ID)
	}
}
