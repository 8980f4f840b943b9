package broker

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// offlineSource implements session.OfflineSource. It knows no session until openChains has run.
type offlineSource struct{ b *Broker }

// FindLogin implements session.OfflineSource.
func (o offlineSource) FindLogin(id message.SessionID) (user *message.User, isNarrowed bool) {
	if !o.b.hasChains.Load() {
		return nil, false
	}
	s, ok := o.b.meta.Session(id)
	if !ok {
		return nil, false
	}
	return s.Login(), s.SubscriptionsRemoved
}

// Subscriptions implements session.OfflineSource.
func (o offlineSource) Subscriptions(id message.SessionID) []message.Subscription {
	return o.b.router.Subscriptions(id)
}

// HasCurrentRules implements session.OfflineSource.
func (o offlineSource) HasCurrentRules() bool {
	_, isCurrent := o.b.meta.Accounts()
	return isCurrent
}

// RulesEdition implements session.OfflineSource.
func (o offlineSource) RulesEdition() uint64 {
	if !o.b.hasChains.Load() {
		return 0
	}
	return 1 + o.b.users.plugin.Edition()
}

// ReauthorizesOnResume implements session.OfflineSource.
func (o offlineSource) ReauthorizesOnResume() bool { return o.b.settings.load().ReauthorizeOnResume }

// AcceptsWideFilters implements session.OfflineSource.
func (o offlineSource) AcceptsWideFilters() bool { return o.b.acceptsWideFilters() }

// openChains creates the chains of the configured listeners. Messages from other nodes arrive before the listeners start, and
// session.OfflineRules must then know all ways in which a client can return.
func (b *Broker) openChains() error {
	for _, l := range b.cfg.Listeners() {
		if l.MQTT() {
			c := listenerConfig(b.cfg, l)
			_, _ = b.hooks.Chain(c.AuthPlugins, c.AuthzPlugins) // startListeners reports the error
		}
	}
	b.hasChains.Store(true)
	return nil
}
