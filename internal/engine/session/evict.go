package session

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// EvictClients tells all clients to use another server. Their sockets are closed even if the end of their sessions waits for the disk.
func (m *Manager) EvictClients(cause string) {
	m.mu.Lock()
	conns := make([]*conn, 0, len(m.conns))
	for c := range m.conns {
		conns = append(conns, c)
	}
	m.mu.Unlock()
	for _, c := range conns {
		c.terminate(closeReason{code: packet.UseAnotherServer, notify: true, cause: cause})
	}
	time.AfterFunc(evictTimeout, func() {
		for _, c := range conns {
			c.nc.Close()
		}
	})
}

// evictTimeout is the time for sending the DISCONNECT packets.
const evictTimeout = time.Second
