package session

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// EvictClients tells all clients to use another server. Their sockets are closed even if the end of their sessions waits for the disk.
func (m *Manager) EvictClients(cause string) { m.evict(cause, isAnyConn) }

// EvictMovableClients is EvictClients for network clients, and for those within the process that have Traits.IsMovable. The others
// cannot choose another server.
func (m *Manager) EvictMovableClients(cause string) {
	m.evict(cause, func(c *conn) bool { return !c.listener.IsTrusted || c.listener.IsMovable })
}

func (m *Manager) evict(cause string, matches func(*conn) bool) {
	conns := m.listConns(matches)
	for _, c := range conns {
		c.terminate(closeReason{code: packet.UseAnotherServer, notify: true, cause: cause})
	}
	time.AfterFunc(evictTimeout, func() {
		for _, c := range conns {
			c.NetConn().Close()
		}
	})
}

// evictTimeout is the time for sending the DISCONNECT packets.
const evictTimeout = time.Second
