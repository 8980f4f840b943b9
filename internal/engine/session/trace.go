package session

import (
	"net/netip"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// Tracer receives the packets of selected sessions. The goroutines of connections call it, so it
// must not wait.
type Tracer interface {
	WantsSession(id message.SessionID) bool
	// OnPacket receives one packet, which is valid only during the call.
	OnPacket(t TracedPacket)
	// OnConnectionEnded reports the end of a traced connection, and its reason.
	OnConnectionEnded(connection, reason string)
}

// TracedPacket is one packet of a traced session.
type TracedPacket struct {
	At time.Time
	// Connection is the address of the client, or the name of a unix socket.
	Connection string
	Received   bool
	Version    byte // protocol level: 3, 4 or 5
	Packet     packet.Packet
}

// SetTracer sends packets to t from now on. With nil it ends the trace.
func (m *Manager) SetTracer(t Tracer) {
	if t == nil {
		m.tracer.Store(nil)
		return
	}
	m.tracer.Store(&t)
}

// isTraced reports whether t wants the packets of a session. Before CONNECT a connection has none. A plugin may
// change the id of the client, and the new one applies from then on.
func isTraced(t Tracer, id message.SessionID) bool { return id.ClientID != "" && t.WantsSession(id) }

// traceReceived traces a packet from the client before it is handled.
func (c *conn) traceReceived(t Tracer, p packet.Packet) {
	id := c.client.ID
	if connect, ok := p.(*packet.Connect); ok { // identifyClient follows
		id = message.SessionID{Mountpoint: c.listener.Mountpoint, ClientID: connect.ClientID}
	}
	if isTraced(t, id) {
		t.OnPacket(TracedPacket{At: time.Now(), Connection: peerName(c.listener.Peer), Received: true, Version: c.version, Packet: p})
	}
}

// traceSent traces the packets in b before they are written. It decodes them again, so that only
// traced connections have a cost.
func (c *conn) traceSent(t Tracer, b []byte) {
	if !isTraced(t, c.client.ID) {
		return
	}
	d := packet.Decoder{Version: c.version, Client: true}
	for len(b) > 0 {
		p, n, err := d.Decode(b)
		if err != nil || p == nil {
			return
		}
		t.OnPacket(TracedPacket{At: time.Now(), Connection: peerName(c.listener.Peer), Version: c.version, Packet: p})
		b = b[n:]
	}
}

// traceClose traces the end of the connection.
func (c *conn) traceClose(t Tracer, e *closeReason) {
	if isTraced(t, c.client.ID) {
		t.OnConnectionEnded(peerName(c.listener.Peer), e.describe(c.keepAlive))
	}
}

func peerName(a netip.AddrPort) string {
	if !a.IsValid() {
		return "unix socket"
	}
	return a.String()
}

// The trace of a topic also shows the messages that do not reach the router. The router reports all others.

// tracePublish reports a PUBLISH that is not routed.
func (m *Manager) tracePublish(from *hook.Client, p *packet.Publish, fate tap.Fate, reason string) {
	if !m.cfg.Tap.IsOn() {
		return
	}
	name, _ := m.readWillDelay(p.Topic) // a trace selects a delayed message by the topic that it is meant for
	record := m.cfg.Tap.Begin(&message.Message{
		Mountpoint: from.ID.Mountpoint, Topic: name, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain, Publisher: from.ID.ClientID,
	}, describeSender(from))
	if record != nil {
		record.Topic = p.Topic
		record.End(fate, reason)
	}
}

// traceMessage reports an authorized message that is not routed, or not yet.
func (c *conn) traceMessage(m *message.Message, fate tap.Fate, reason string) {
	if c.m.cfg.Tap.IsOn() {
		c.m.cfg.Tap.Begin(m, describeSender(&c.client)).End(fate, reason)
	}
}

// traceDeniedWill reports a will that may no longer be published.
func (m *Manager) traceDeniedWill(from *hook.Client, will message.Message, topic, cause string) {
	will.Topic = topic
	if record := m.cfg.Tap.Begin(&will, describeSender(from)); record != nil {
		record.IsWill = true
		record.End(tap.Denied, cause)
	}
}
