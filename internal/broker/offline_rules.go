package broker

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// offlineSource implements session.OfflineSource. It knows no session until openChains has run.
type offlineSource struct{ b *Broker }

// FindLogin implements session.OfflineSource.
func (o offlineSource) FindLogin(id message.SessionID) (user *message.User, isNarrowed bool) {
	if !o.b.plugins.hasChains.Load() {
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
	if !o.b.plugins.hasChains.Load() {
		return 0
	}
	return 1 + o.b.users.plugin.Edition()
}

// ReauthorizesOnResume implements session.OfflineSource.
func (o offlineSource) ReauthorizesOnResume() bool { return o.b.settings.load().ReauthorizeOnResume }

// AcceptsWideFilters implements session.OfflineSource.
func (o offlineSource) AcceptsWideFilters() bool {
	return acceptsWideFilters(o.b.settings, o.b.plugins)
}

func (o offlineSource) isNarrowed(id message.SessionID) bool {
	s, ok := o.b.meta.Session(id)
	return ok && s.SubscriptionsRemoved
}
