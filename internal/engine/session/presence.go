package session

import (
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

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
