package embedded

import (
	"io"
	"sync/atomic"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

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
	client    *mqtt.Client
	transport *hook.Transport
	connect   *packets.Packet // nil from OnSessionEstablished on
	stage     stage
	// requested is the argument of DisconnectClient, if that was called.
	requested atomic.Pointer[packets.Code]
	// payloadCopy is the payload that OnPublish has received for the current message.
	payloadCopy []byte
	reports     reportQueue
}

func findConnection(c *hook.Client) *connection { return c.Connection.Transport.State.(*connection) }

func (c *connection) disconnect(code packets.Code) {
	c.requested.CompareAndSwap(nil, &code)
	c.transport.Disconnect(packet.Reason(code.Code), code.Reason)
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
	c := p.newConnection(r, t)
	if err := p.hooks.OnConnect(c.client, *c.connect); err != nil {
		return refuseWith("OnConnect", err)
	}
	res := hook.Pass()
	if p.hooks.has(mqtt.OnConnectAuthenticate) {
		if !p.hooks.OnConnectAuthenticate(c.client, *c.connect) {
			return hook.DenyCredentials().Because("OnConnectAuthenticate refuses it")
		}
		res = hook.Allow()
	}
	c.copyChangesTo(r)
	return res
}

func (p *plugin) newConnection(r *hook.Register, t *hook.Transport) *connection {
	c := &connection{client: p.factory.NewClient(t.Conn, t.Listener, "", false), transport: t, connect: convertConnect(r)}
	c.reports.init(p, c.client)
	c.client.ParseConnect(t.Listener, *c.connect)
	if peer := r.Client.Connection.Peer; peer.IsValid() { // it may come from the PROXY protocol
		c.client.Net.Remote = peer.String()
	}
	t.State = c
	if t.Conn != nil {
		p.connections.Store(c.client, c)
	}
	return c
}

// copyChangesTo applies the changes that hooks have made to the client.
func (c *connection) copyChangesTo(r *hook.Register) {
	r.Client.ID.ClientID, r.KeepAlive = c.client.ID, c.client.State.Keepalive
	if name := string(c.client.Properties.Username); name != r.Client.Username {
		r.Client.Username, r.Client.HasUsername = name, true
	}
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
	if p.admitted.Add(1) > p.s.Options.Capabilities.MaximumClients {
		p.admitted.Add(-1)
		return hook.Deny(packet.ServerBusy, "").Because("the node has reached Capabilities.MaximumClients")
	}
	c.stage = admitted
	p.hooks.OnSessionEstablish(c.client, *c.connect)
	c.copyChangesTo(r)
	return hook.Pass()
}

func (p *plugin) OnSessionOpened(client *hook.Client, subs []message.Subscription) {
	c := findConnection(client)
	for _, sub := range subs {
		c.client.State.Subscriptions.Add(sub.Filter, convertSubscription(sub))
	}
	c.stage = established
	p.clientsMu.Lock()
	defer p.clientsMu.Unlock()
	p.s.Clients.Add(c.client)
}

// OnRegister implements the plugin interface of that name.
func (p *plugin) OnRegister(r *hook.Register) {
	c := findConnection(&r.Client)
	pk := c.connect
	c.connect = nil
	p.hooks.OnSessionEstablished(c.client, *pk)
}

func (p *plugin) OnConnectionEnd(t *hook.Transport, e hook.End) {
	c, ok := t.State.(*connection)
	if !ok {
		return
	}
	p.connections.Delete(c.client)
	if c.stage >= admitted {
		p.admitted.Add(-1)
	}
	c.client.Stop(c.explainEnd(e)) // it keeps the cause of an earlier call
	if c.stage == established {
		c.reports.finish(func() { p.reportDisconnect(c.client, e) })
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
		packets.CodeDisconnect, packets.CodeDisconnectWillMessage, packets.ErrNotAuthorized, packets.ErrServerShuttingDown,
		packets.ErrKeepAliveTimeout, packets.ErrSessionTakenOver, packets.ErrAdministrativeAction, packets.ErrUseAnotherServer,
	} {
		if code.Code == byte(e.Reason) {
			return code
		}
	}
	return packets.Code{Code: byte(e.Reason), Reason: e.Cause}
}

func (p *plugin) reportDisconnect(cl *mqtt.Client, e hook.End) {
	defer p.removeClient(cl)
	err := cl.StopCause()
	if e.By == hook.EndedByClient && e.Reason == packet.NormalDisconnection {
		err = nil
	}
	p.hooks.OnDisconnect(cl, err, e.EndsSession)
	if !e.EndsSession || e.Reason == packet.SessionTakenOver {
		return
	}
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Unsubscribe}}
	for filter, sub := range cl.State.Subscriptions.GetAll() {
		pk.Filters = append(pk.Filters, sub)
		cl.State.Subscriptions.Delete(filter)
	}
	p.hooks.OnUnsubscribed(cl, pk)
}

func (p *plugin) removeClient(cl *mqtt.Client) {
	p.clientsMu.Lock()
	defer p.clientsMu.Unlock()
	if current, _ := p.s.Clients.Get(cl.ID); current == cl {
		p.s.Clients.Delete(cl.ID)
	}
}
