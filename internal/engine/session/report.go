package session

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// Reasons that several functions use.
const (
	connectionLost = "connection closed without DISCONNECT"
	noRoom         = "the listener has reached max_connections"
)

// newIncident returns an incident of this connection.
func (c *conn) newIncident(name, reason string) incident {
	return incident{
		event: name, level: slog.LevelInfo, id: c.client.ID, user: c.client.Username, peer: c.listener.Peer, reason: reason,
		isUnlogged: c.listener.IsUnlogged,
	}
}

// reportClose reports the end of the connection. Only the reader may call it, because it reads the
// client's id and user.
func (c *conn) reportClose(e *closeReason) {
	i := c.newIncident(clientDisconnected, e.describe(c.keepAlive))
	i.takeover = e.isTakeover()
	connackDue := c.out.isConnackDue()
	switch {
	case !c.isAttached() && !connackDue: // the client has not sent CONNECT
		if e.text == "" {
			c.reportSilentClose(e)
			return
		}
		i.event, i.isOfStranger = clientRefused, true
		if e.code == packet.NotAuthorized {
			i.reason = "the client did not send CONNECT within mqtt_connect_timeout"
		}
	case connackDue && e.notify:
		i.event = clientRefused
	case connackDue:
		i.reason = "the client disconnected before it received CONNACK"
	case e.notify:
		i.event = clientClosed
		i.routine = e.code == packet.ServerShuttingDown || e.code == packet.UseAnotherServer // the operator ended all connections, not this one
	default:
		i.routine = true
	}
	isTooSlow := e.text == tooSlowText
	if isTooSlow || e.code == packet.KeepAliveTimeout && c.settings.KeepAliveAsWarning {
		i.level = slog.LevelWarn
	}
	switch {
	case isTooSlow:
		c.m.clientLog.troubles.add(Trouble{Kind: FellBehind, Session: i.id})
	case i.event == clientClosed && e.isAboutPacket():
		c.m.clientLog.troubles.add(Trouble{Kind: Loops, Session: i.id, Cause: i.reason})
	}
	c.m.clientLog.write(i)
}

// isAboutPacket reports whether the broker has refused a packet that it would refuse again.
func (e *closeReason) isAboutPacket() bool {
	switch e.code {
	case packet.NotAuthorized:
		return !e.isRevoked
	case packet.MalformedPacket, packet.ProtocolError, packet.PacketTooLarge, packet.TopicNameInvalid, packet.TopicFilterInvalid, packet.PayloadFormatInvalid:
		return true
	default:
		return false
	}
}

// reportFull reports a destination that has had no room for overflow_wait.
func (c *conn) reportFull(full *FullError) {
	if full.IsBehind {
		return
	}
	c.m.clientLog.troubles.addFull(full)
	i := c.newIncident(clientSlowed, full.Explain())
	i.level = slog.LevelWarn
	if !c.m.clientLog.countRepeat(&i) {
		c.m.clientLog.write(i)
	}
}

// reportSilentClose reports a client that has left before its CONNECT. That is usually a port check, so it is not logged.
func (c *conn) reportSilentClose(e *closeReason) {
	l := c.listener
	if e.notify || l.IsTrusted {
		return
	}
	failure := event.Event{Type: event.ConnectionFailed, Peer: l.Peer}
	failure.Reason = fmt.Sprintf("listener.%s.%s: the client closed the connection before CONNECT", l.Type, l.Name)
	if l.Type == "ssl" || l.Type == "wss" { // some libraries compare the names only after the handshake
		failure.Reason += "; unless this is a port check, the client may not find the broker's name or address in the certificate"
	}
	c.m.cfg.Events.AddProbe(failure)
}

// explainFirstBytes returns the likely cause if a client has sent something other than MQTT, or "".
func explainFirstBytes(b []byte) string {
	switch packet.DetectProtocol(b) {
	case packet.ProtocolTLS:
		return "the client speaks TLS, but this listener expects plain MQTT; use the port of an ssl listener"
	case packet.ProtocolHTTP:
		return "the client speaks HTTP or WebSocket, but this listener expects plain MQTT; use the port of a ws, wss or http listener"
	case packet.ProtocolProxy:
		return "a proxy has sent a PROXY header, but proxy_protocol is off for this listener"
	default:
		return ""
	}
}

// describe returns the reason in words for an operator.
func (e *closeReason) describe(keepAlive time.Duration) string {
	switch {
	case e.cause != "":
		return e.cause
	case e.isTakeover():
		return "session taken over: a client with the same id has connected"
	case e.notify && e.code == packet.KeepAliveTimeout:
		return fmt.Sprintf("keep-alive timeout: no packet received for 1.5 times %v", keepAlive)
	case e.notify && e.text != "":
		return e.code.String() + ": " + e.text
	case e.notify:
		return e.code.String()
	case e.isNormal():
		return "the client sent DISCONNECT"
	}
	return "the client sent DISCONNECT: " + e.code.String()
}

// deny returns a refusal whose cause appears in the log only.
func deny(r packet.Reason, format string, args ...any) hook.Result {
	return hook.Deny(r, "").Because(fmt.Sprintf(format, args...))
}

// reportDeniedPublish reports a PUBLISH that is not routed.
func (c *conn) reportDeniedPublish(topic, cause string) {
	c.m.reportDeniedPublish(c.newIncident(publishDenied, cause), topic)
}

func (m *Manager) reportDeniedPublish(i incident, topic string) {
	m.cfg.Losses.Add(loss.Loss{Reason: loss.PublishDenied, Client: i.id, Topic: topic})
	i.detail = slog.String("topic", topic)
	m.clientLog.write(i)
}

// reportDeniedFilters reports the refused filters of SUBSCRIBEs.
func (c *conn) reportDeniedFilters(filters []requestedFilter) {
	for _, f := range filters {
		if f.reason == packet.NotAuthorized {
			c.reportRefusedFilter(f.Filter)
		}
		if f.reason.Failed() {
			i := c.newIncident(subscribeDenied, cmp.Or(f.cause, f.reason.String()))
			i.detail = slog.String("filter", f.Filter)
			c.m.clientLog.write(i)
		}
	}
}

// OnMessageDropped reports that a queue drops messages. Queues call it for each dropped message,
// perhaps under their locks.
func (m *Manager) OnMessageDropped(id message.SessionID, reason string) {
	if reason != "queue_full" {
		return
	}
	i := incident{event: messagesDropped, level: slog.LevelWarn, id: id, reason: "queue is full"}
	if m.clientLog.countRepeat(&i) {
		return
	}
	i.detail = slog.String("setting", "max_offline_messages, max_offline_bytes")
	if c := m.newestConn(id); c != nil {
		i.user, i.peer = c.client.Username, c.listener.Peer
		i.detail = slog.String("setting", "max_online_messages, max_online_bytes")
		if m.cfg.Budget.Pressure() >= budget.Shedding {
			i.detail = slog.String("setting", "max_online_messages, max_online_bytes, memory_budget")
		}
	}
	m.clientLog.write(i)
}
