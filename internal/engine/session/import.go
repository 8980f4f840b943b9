package session

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Import creates a durable session with the given subscriptions and without a connection. It
// updates a session that was imported before, and does not change one to which a client has
// connected. With dryRun it only returns the expected result. CONNECTs of the session wait meanwhile.
func (m *Manager) Import(ctx context.Context, id message.SessionID, subs []message.Subscription, dryRun bool) (message.Import, error) {
	if id.Has(message.Configured) {
		return 0, id.CheckReserved()
	}
	if err := m.requireAvailable(); err != nil {
		return 0, err
	}
	unlock, err := m.lockSession(ctx, id, nil)
	if err != nil {
		return 0, err
	}
	defer unlock()
	present, imported := m.cfg.Registrar.Find(id)
	switch {
	case present && !imported:
		return message.ImportKept, nil
	case present:
		return m.updateImport(ctx, id, subs, dryRun)
	case dryRun:
		return message.ImportCreated, nil
	}
	if err := m.createImport(ctx, id, subs); err != nil {
		return 0, fmt.Errorf("could not import the session of %s: %w", id, err)
	}
	return message.ImportCreated, nil
}

func (m *Manager) createImport(ctx context.Context, id message.SessionID, subs []message.Subscription) error {
	if m.cfg.Quotas != nil {
		if err := m.cfg.Quotas.AdmitClient(ctx, id, "", true); err != nil {
			return err
		}
	}
	set := m.cfg.Settings()
	reg, err := m.cfg.Registrar.Register(ctx, RegisterRequest{ID: id, Durable: true, Expiry: set.PersistentExpiry, Imported: true, Options: set.Options})
	if err != nil {
		return err
	}
	end := ConnectionEnd{ID: id, Epoch: reg.Epoch, Durable: true, Expiry: set.PersistentExpiry, At: m.cfg.Clock.Now()}
	// The client received the retained messages from its former broker.
	if _, err = m.addSubscriptions(ctx, Subject{ID: id, Epoch: reg.Epoch, Durable: true}, subs); err != nil {
		end.Expiry = 0 // deletes the session, because its client must not resume it with a part of its subscriptions
		m.cfg.Queues.Delete(id)
	} else {
		reg.Queue.SetOfflineSince(end.At)
	}
	m.cfg.Registrar.OnConnectionEnded(context.WithoutCancel(ctx), end)
	return err
}

// updateImport changes the subscriptions of an imported session to subs.
func (m *Manager) updateImport(ctx context.Context, id message.SessionID, subs []message.Subscription, dryRun bool) (message.Import, error) {
	old := map[string]message.Subscription{}
	for _, s := range m.cfg.Router.Subscriptions(id) {
		old[s.Filter] = s
	}
	var changed []message.Subscription
	for _, s := range subs {
		if was, ok := old[s.Filter]; !ok || was != s {
			changed = append(changed, s)
		}
		delete(old, s.Filter)
	}
	if len(changed)+len(old) == 0 {
		return message.ImportUnchanged, nil
	}
	if dryRun {
		return message.ImportUpdated, nil
	}
	s, err := m.subjectOf(id, false)
	if err == nil {
		_, err = m.addSubscriptions(ctx, s, changed)
	}
	if err == nil && len(old) > 0 {
		_, err = m.unsubscribe(ctx, s, slices.Collect(maps.Keys(old))...)
	}
	if err != nil {
		return 0, fmt.Errorf("could not import the session of %s again: %w", id, err)
	}
	return message.ImportUpdated, nil
}
