package session

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Each calls fn with every session of the node, online and offline, until it
// returns false.
func (m *Manager) Each(fn func(Info) bool) {
	m.cfg.Queues.Each(func(q queue.Info) bool { return fn(m.describeSession(q)) })
}

// Get returns the description of a session.
func (m *Manager) Get(id message.SessionID) (Info, bool) {
	q, ok := m.cfg.Queues.Info(id)
	if !ok {
		return Info{}, false
	}
	return m.describeSession(q), true
}

// CountConnections returns the number of connections of a session, and false if this node has no such session.
// It is cheaper than Get, for callers with very many sessions.
func (m *Manager) CountConnections(id message.SessionID) (connections int, ok bool) {
	if m.cfg.Queues.Get(id) == nil {
		return 0, false
	}
	return len(m.connsOf(id)), true
}

func (m *Manager) describeSession(q queue.Info) Info {
	i := Info{Info: q, DeliverMode: "fanout"}
	if m.cfg.Settings().DeliverMode == queue.Balance {
		i.DeliverMode = "balance"
	}
	for _, c := range m.connsOf(q.ID) {
		i.Connections = append(i.Connections, Connection{
			User: c.client.Username, Peer: c.listener.Peer, Protocol: c.protocolLevel(), StartedAt: time.Unix(0, c.startedAt),
			Listener: c.listener.Type + "." + c.listener.Name, HandoverWait: c.handoverWait, KeepAlive: c.keepAlive, Traffic: c.describeTraffic(),
		})
	}
	return i
}

func (c *conn) describeTraffic() Traffic {
	t := Traffic{MessagesReceived: c.received.Load(), MessagesSent: c.sent.Load(), BytesReceived: c.bytesReceived.Load(), BytesSent: c.bytesSent.Load()}
	if last := c.in.LastPacket(); last != 0 {
		t.LastPacket = time.Now().Add(-time.Since(last.Time())) // the date of last is wrong if the clock was set
	}
	return t
}
