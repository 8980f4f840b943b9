package session

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file applies revoked users and permissions to clients that are connected.

// clientConns returns the connections that have joined a session, except for those of bridges.
func (m *Manager) clientConns() []*conn {
	var list []*conn
	m.mu.Lock()
	for _, s := range m.slots {
		list = append(list, s.conns...)
	}
	m.mu.Unlock()
	return slices.DeleteFunc(list, func(c *conn) bool { return c.listener.Internal != nil })
}

// CloseUsers ends the connections of the clients that have one of these user names. cause is for the log.
func (m *Manager) CloseUsers(names map[string]bool, cause string) {
	for _, c := range m.clientConns() {
		if names[c.client.Username] {
			c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: cause})
		}
	}
}

// ReauthorizeConnected authorizes the subscriptions of a connected client again if isRevoked reports one of its
// filters. A client whose subscriptions cannot be checked or removed is disconnected.
func (m *Manager) ReauthorizeConnected(ctx context.Context, isRevoked func(c *hook.Client, filter string) bool) {
	for _, c := range m.clientConns() {
		subs := m.cfg.Router.Subscriptions(c.client.ID)
		if !slices.ContainsFunc(subs, func(s message.Subscription) bool { return isRevoked(&c.client, s.Filter) }) {
			continue
		}
		if _, _, err := m.Reauthorize(ctx, c.client.ID, c.client.Username); err != nil && ctx.Err() == nil {
			c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: "removing a revoked subscription failed: " + err.Error()})
		}
	}
}
