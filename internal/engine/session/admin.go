package session

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// An administrator can change the sessions of this node, whether their clients are connected or not. CONNECTs of the session wait
// meanwhile.

// lockSubject locks a session of this node, and returns the Subject for changing its subscriptions.
func (m *Manager) lockSubject(ctx context.Context, id message.SessionID, allowNetsplit bool) (s Subject, unlock func(), err error) {
	unlock, err = m.lockSession(ctx, id, nil)
	if err != nil {
		return s, nil, err
	}
	s, err = m.subjectOf(id, allowNetsplit)
	if err != nil {
		unlock()
	}
	return s, unlock, err
}

// Subscribe adds a subscription without authorization and delivers the retained messages. existed:
// it replaced a subscription with the same filter. The error is queue.ErrNoSession if this node
// does not have the session.
func (m *Manager) Subscribe(ctx context.Context, id message.SessionID, sub message.Subscription) (existed bool, err error) {
	s, unlock, err := m.lockSubject(ctx, id, m.cfg.Settings().AllowSubscribe)
	if err != nil {
		return false, err
	}
	defer unlock()
	for _, c := range m.connsOf(id) {
		c.findDeliveryCheck().setGrant(sub.Filter, hook.GrantedByPlugin)
	}
	results, err := m.subscribe(ctx, s, sub)
	return err == nil && results[0].Existed, err
}

// subscribe adds subscriptions without authorization and limits, for an administrator or after they were authorized
// again, and delivers the retained messages that their retain handling asks for.
func (m *Manager) subscribe(ctx context.Context, s Subject, subs ...message.Subscription) ([]SubscribeResult, error) {
	results, err := m.addSubscriptions(ctx, s, subs)
	if err != nil {
		return nil, err
	}
	for i, sub := range subs {
		if !wantsRetained(sub, results[i].Existed) {
			continue
		}
		if !results[i].RetainedReady {
			m.cfg.Router.AwaitRetained(ctx)
		}
		for _, p := range m.readRetained(s.ID, sub) {
			if d, ok := m.unpackRetained(s.ID, sub, p); ok {
				m.cfg.Queues.Deliver(s.ID, d, func(error) {}) // the queue counts messages beyond its limits
			}
		}
	}
	return results, nil
}

// addSubscriptions adds subscriptions without authorization. The error is that of the first one that
// could not be added.
func (m *Manager) addSubscriptions(ctx context.Context, s Subject, subs []message.Subscription) ([]SubscribeResult, error) {
	if len(subs) == 0 {
		return nil, nil
	}
	results, err := m.cfg.Router.Subscribe(ctx, s, subs)
	for i := range results {
		if err == nil && results[i].Err != nil {
			err = fmt.Errorf("%q: %w", subs[i].Filter, results[i].Err)
		}
	}
	m.storeSubscriptions(s.ID, hook.Filters(subs)...)
	if err != nil {
		return nil, fmt.Errorf("subscribing %s: %w", s.ID, err)
	}
	return results, nil
}

// Unsubscribe removes a subscription and reports whether it existed. With notify, plugins are
// notified.
func (m *Manager) Unsubscribe(ctx context.Context, id message.SessionID, filter string, notify bool) (existed bool, err error) {
	s, unlock, err := m.lockSubject(ctx, id, m.cfg.Settings().AllowUnsubscribe)
	if err != nil {
		return false, err
	}
	defer unlock()
	results, err := m.unsubscribe(ctx, s, filter)
	existed = slices.Contains(results, true)
	if existed && notify {
		m.chainOf(id).OnTopicUnsubscribed(id, []string{filter})
	}
	return existed, err
}

// unsubscribe removes subscriptions and reports for each whether it existed.
func (m *Manager) unsubscribe(ctx context.Context, s Subject, filters ...string) ([]bool, error) {
	for _, c := range m.connsOf(s.ID) {
		if err := c.recordRestriction(); err != nil {
			return nil, fmt.Errorf("could not record that subscriptions of client %s are suspended: %w", s.ID, err)
		}
	}
	existed, err := m.cfg.Router.Unsubscribe(ctx, s, filters)
	if err != nil {
		return nil, fmt.Errorf("could not unsubscribe client %s from %d topic filters: %w", s.ID, len(filters), err)
	}
	m.storeSubscriptions(s.ID, filters...)
	return existed, nil
}

// Purge deletes the backlog of a session and returns the number of deleted messages.
func (m *Manager) Purge(ctx context.Context, id message.SessionID) (int, error) {
	return m.PurgeMarked(ctx, id, nil)
}

// PurgeMarked is Purge for the messages that a mark covers, or for all if it is nil.
func (m *Manager) PurgeMarked(ctx context.Context, id message.SessionID, mark *queue.Mark) (int, error) {
	unlock, err := m.lockSession(ctx, id, nil)
	if err != nil {
		return 0, err
	}
	defer unlock()
	return m.cfg.Queues.PurgeMarked(ctx, id, mark)
}

// Reauthorize authorizes all subscriptions of a session again, for the user username. It removes
// those that plugins refuse, whose queued messages are then blocked, and replaces those that plugins change. It
// returns the former filters of both.
func (m *Manager) Reauthorize(ctx context.Context, id message.SessionID, username string) (removed, replaced []string, err error) {
	if id.Has(message.Configured) {
		return nil, nil, nil
	}
	s, unlock, err := m.lockSubject(ctx, id, m.cfg.Settings().AllowSubscribe)
	if err != nil {
		return nil, nil, err
	}
	defer unlock()
	chain, client := m.chainOf(id), m.newOfflineClient(id)
	if c := m.newestConn(id); c != nil {
		client = c.client
	}
	client.Username, client.HasUsername = username, true
	ctx, cancel := context.WithCancel(ctx) // releases the data that plugins have loaded for this call
	defer cancel()
	if err = chain.Renew(ctx, &client); err != nil {
		err = fmt.Errorf("could not reload the permissions of client %s: %w", id, err)
	} else {
		removed, replaced, err = m.reauthorizeSubscriptions(ctx, s, chain, client, true)
	}
	if errors.Is(err, hook.ErrUndecided) && client.Connection == nil {
		if failed := m.postponeAuthorization(ctx, s); failed != nil {
			return nil, nil, fmt.Errorf("could not mark the subscriptions of client %s to be authorized later: %w", id, failed)
		}
		err = fmt.Errorf("%w; the subscriptions are kept and will be authorized when the client connects", err)
	}
	if err != nil {
		return removed, replaced, err
	}
	if len(removed) > 0 {
		chain.OnTopicUnsubscribed(id, slices.Clone(removed))
	}
	return removed, replaced, nil
}

// decision is the answer of the plugins about an existing subscription.
type decision struct {
	subscription message.Subscription   // as the plugins have changed it
	further      []message.Subscription // also granted, if plugins replace one filter by several
	isGranted    bool
	grant        hook.Grant
	err          error // wraps hook.ErrUndecided
}

// authorizeSubscription asks the plugins about an existing subscription.
func authorizeSubscription(ctx context.Context, chain *hook.Chain, client hook.Client, sub message.Subscription) decision {
	h := &hook.Subscribe{Client: client, Subscriptions: []message.Subscription{sub}}
	res := chain.AuthOnSubscribe(ctx, h)
	d := decision{subscription: sub}
	if res.Allowed() && (len(h.Reasons) == 0 || !h.Reasons[0].Failed()) {
		d.subscription, d.isGranted = h.Subscriptions[0], true
		d.grant = h.GrantOf(sub.Filter)
		for i := 1; i < len(h.Subscriptions); i++ {
			if len(h.Reasons) == 0 || !h.Reasons[i].Failed() {
				d.further = append(d.further, h.Subscriptions[i])
			}
		}
	}
	if res.Undecided && (!d.isGranted || d.subscription != sub) {
		d.err = fmt.Errorf("%w: filter %q: %s", hook.ErrUndecided, sub.Filter, res.Cause)
	}
	return d
}

// subjectOf returns the Subject for changing the subscriptions of a session.
func (m *Manager) subjectOf(id message.SessionID, allowNetsplit bool) (Subject, error) {
	if c := m.newestConn(id); c != nil {
		return c.subject(allowNetsplit), nil
	}
	q, ok := m.cfg.Queues.Info(id)
	if !ok {
		return Subject{}, queue.ErrNoSession
	}
	return Subject{ID: id, Epoch: q.Epoch, Durable: q.Durable, AllowNetsplit: allowNetsplit}, nil
}

// chainOf returns the plugins for a session: those of its listener or, without a connection, the
// default ones.
func (m *Manager) chainOf(id message.SessionID) *hook.Chain {
	if c := m.newestConn(id); c != nil {
		return c.listener.Chain
	}
	return m.cfg.Chain
}

// storeSubscriptions updates the copy of the subscriptions that the queue of a durable session has,
// and the permissions of restricted connections, after a change of these filters.
func (m *Manager) storeSubscriptions(id message.SessionID, filters ...string) {
	m.cfg.Queues.SetSubscriptions(id, filters, m.cfg.Router.Subscription)
	if len(filters) > 0 {
		for _, c := range m.connsOf(id) {
			c.forgetRemovedGrants(filters)
			c.updatePermissions()
		}
	}
}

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

// Import creates a durable session with the given subscriptions and without a connection. It
// updates a session that was imported before, and does not change one to which a client has
// connected. With dryRun it only returns the expected result. CONNECTs of the session wait meanwhile.
func (m *Manager) Import(ctx context.Context, id message.SessionID, subs []message.Subscription, dryRun bool) (message.Import, error) {
	if err := id.CheckReserved(); err != nil {
		return 0, err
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
