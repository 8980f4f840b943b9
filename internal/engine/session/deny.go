package session

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// FollowDenyRules updates the deny rules of all connections after each signal, until ctx ends.
func (m *Manager) FollowDenyRules(ctx context.Context, changes <-chan struct{}) {
	for {
		select {
		case <-changes:
			for _, c := range m.clientConns() {
				c.updateDenials()
				c.followDeliveryCheckers()
			}
		case <-ctx.Done():
			return
		}
	}
}

func (c *conn) findDenials() hook.Denials { return c.listener.Chain.FindDenials(&c.client) }

// updateDenials passes the deny rules to the queue if they have changed. The session is not locked.
func (c *conn) updateDenials() {
	var applied hook.Denials
	if r := c.restriction.Load(); r != nil {
		r.mu.Lock()
		applied = r.denials
		r.mu.Unlock()
	}
	if slices.Equal(applied, c.findDenials()) {
		return
	}
	unlock, err := c.m.lockSession(c.ctx, c.client.ID, nil)
	if err != nil { // the connection has ended
		return
	}
	defer unlock()
	c.ensureRestriction()
	c.updatePermissions()
}
