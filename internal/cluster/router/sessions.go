package router

import (
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// subOptions are the options of one subscription that matching needs.
type subOptions struct {
	qos                        byte
	noLocal, retainAsPublished bool
	identifier                 uint32
	// registration is nil for a clean session: Subscribe added it, not the metadata.
	registration *registration
	// screen is nil for a filter without wildcards, which is never wide.
	screen *atomic.Pointer[session.Screen]
}

// registration is the current registration of a durable session. All subscriptions of the session in
// the index refer to it, so a move of the session changes nothing else.
type registration struct{ atomic.Pointer[state.Session] }

// session is only for the subscription of a durable session.
func (o *subOptions) session() *state.Session { return o.registration.Load() }

// addSubscriptions adds subscriptions of a durable session.
func (t *tables) addSubscriptions(s *state.Session, subs []message.Subscription) {
	if len(subs) == 0 {
		return
	}
	t.sessionsMu.Lock()
	reg := t.registrations[s.ID]
	if reg == nil {
		reg = &registration{}
		reg.Store(s)
		t.registrations[s.ID] = reg
	}
	t.sessionsMu.Unlock()
	for _, sub := range subs {
		t.setSubscription(s.ID, sub, reg)
	}
}

// setSubscription adds a subscription, unless it belongs to a shared group. reg is nil for a clean session.
func (t *tables) setSubscription(id message.SessionID, s message.Subscription, reg *registration) {
	if topic.IsShared(s.Filter) {
		return
	}
	tb := t.getOrCreate(id.Mountpoint)
	index := tb.durable
	if reg == nil {
		index = tb.clean
	}
	options := subOptions{qos: s.QoS, noLocal: s.NoLocal, retainAsPublished: s.RetainAsPublished, identifier: s.Identifier, registration: reg}
	if topic.HasWildcard(s.Filter) {
		options.screen = new(atomic.Pointer[session.Screen])
	}
	index.Set(s.Filter, id, options)
}

// SetScreen implements session.Router.
func (r *Router) SetScreen(id message.SessionID, filter string, s *session.Screen) {
	t := r.tables.lookup(id.Mountpoint)
	if t == nil {
		return
	}
	sub, ok := t.clean.Get(filter, id)
	if !ok {
		sub, _ = t.durable.Get(filter, id)
	}
	if sub.screen != nil && sub.screen.Swap(s) != s {
		r.version.changeEdition() // the cached matches would bypass the screen
	}
}

// updateRegistration replaces the registration of a session with subscriptions in the tables.
func (t *tables) updateRegistration(s *state.Session) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	if reg := t.registrations[s.ID]; reg != nil {
		reg.Store(s)
	}
}

func (t *tables) deleteRegistration(id message.SessionID) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	delete(t.registrations, id)
}
