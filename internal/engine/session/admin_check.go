package session

import (
	"context"
	"errors"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// CheckAuthorization returns the filters that Reauthorize would remove and replace. It changes neither the subscriptions nor
// the permissions that plugins keep for the client's connection.
func (m *Manager) CheckAuthorization(ctx context.Context, id message.SessionID, username string) (removed, replaced []string, err error) {
	if _, err := m.subjectOf(id, false); err != nil || id.Has(message.Configured) {
		return nil, nil, err
	}
	chain, client := m.chainOf(id), m.newOfflineClient(id)
	if c := m.newestConn(id); c != nil {
		client = c.client
	}
	client.Username, client.HasUsername = username, true
	detached := client
	detached.Connection = nil // plugins keep what they load for such a client only until ctx ends
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err = chain.Renew(ctx, &detached); err != nil {
		err = fmt.Errorf("reloading the permissions of %s: %w", id, err)
	} else {
		removed, replaced, err = m.compareDecisions(ctx, chain, detached)
	}
	if errors.Is(err, hook.ErrUndecided) && client.Connection != nil { // a plugin needs the connection, for example for its token
		return m.compareDecisions(ctx, chain, client)
	}
	return removed, replaced, err
}

// compareDecisions returns the filters of a client's subscriptions that the plugins now refuse or change.
func (m *Manager) compareDecisions(ctx context.Context, chain *hook.Chain, client hook.Client) (refused, changed []string, err error) {
	for _, old := range m.cfg.Router.Subscriptions(client.ID) {
		switch d := authorizeSubscription(ctx, chain, client, old); {
		case d.err != nil:
			return nil, nil, d.err
		case !d.isGranted:
			refused = append(refused, old.Filter)
		case d.subscription != old:
			changed = append(changed, old.Filter)
		}
	}
	return refused, changed, ctx.Err()
}
