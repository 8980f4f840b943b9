package session

import (
	"context"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// clientConns returns the connections that have joined a session, except for those within the process.
func (m *Manager) clientConns() []*conn {
	var list []*conn
	m.mu.Lock()
	for _, s := range m.slots {
		list = append(list, s.conns...)
	}
	m.mu.Unlock()
	return slices.DeleteFunc(list, func(c *conn) bool { return c.listener.IsTrusted })
}

// CloseUsers ends the connections of the clients that have one of these user names. cause is for the log.
func (m *Manager) CloseUsers(names map[string]bool, cause string) {
	for _, c := range m.clientConns() {
		if names[c.client.Username] {
			c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: cause, isRevoked: true})
		}
	}
}

// CloseRevoked ends the connections whose certificates are revoked. A client that has not joined its session yet is refused by checkBan.
func (m *Manager) CloseRevoked() {
	for _, c := range m.clientConns() {
		if err := c.checkCertificate(); err != nil {
			c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: err.Error(), isRevoked: true})
		}
	}
}

func (c *conn) checkCertificate() error {
	if check := c.listener.CheckCertificate; check != nil {
		return check()
	}
	return nil
}

// ReauthorizeConnected authorizes those subscriptions of connected clients again that are suspended, or that isRevoked
// reports. isRevoked may be nil.
func (m *Manager) ReauthorizeConnected(ctx context.Context, isRevoked func(c *hook.Client, filter string) bool) {
	for _, c := range m.clientConns() {
		suspended := c.listSuspended()
		filters := slices.Collect(maps.Keys(suspended))
		if isRevoked != nil {
			for _, s := range m.cfg.Router.Subscriptions(c.client.ID) {
				if suspended[s.Filter].IsZero() && isRevoked(&c.client, s.Filter) {
					filters = append(filters, s.Filter)
				}
			}
		}
		if len(filters) > 0 {
			_ = c.recheckSubscriptions(ctx, filters) // an undecided subscription is suspended, and its timer asks again
		}
	}
}
