package router

import (
	"cmp"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// presence is the registration of a session, which all its groups share.
type presence struct {
	session atomic.Pointer[state.Session]   // nil when the session has left all its groups, but some still list it
	groups  smallmap.Map[*roster, struct{}] // guarded by tables.sessionsMu
}

// deleteIfEmpty deletes a group without members, unless another has taken its place. The caller has locked
// sessionsMu.
func (t *tables) deleteIfEmpty(g *roster) {
	groups := t.getOrCreate(g.key.Mountpoint).groups
	if now, _ := groups.Get(g.key.Filter, g.key); now == g && g.isEmpty() {
		groups.Delete(g.key.Filter, g.key)
		t.sortedMu.Lock()
		t.sortedGroups.Delete(g)
		t.sortedMu.Unlock()
	}
}

// openRoster finds or adds a group. The caller has locked sessionsMu.
func (t *tables) openRoster(key group.Key) *roster {
	groups := t.getOrCreate(key.Mountpoint).groups
	g, ok := groups.Get(key.Filter, key)
	if !ok {
		g = &roster{key: key}
		groups.Set(key.Filter, key, g)
		t.sortedMu.Lock()
		t.sortedGroups.Set(g)
		t.sortedMu.Unlock()
	}
	return g
}

// setDeclaration declares a group, or with nil makes it an ordinary one.
func (t *tables) setDeclaration(k group.Key, d *groupinfo.Declaration) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	g := t.openRoster(k)
	if d == nil && g.Declaration().IsSink() {
		// The members of the sink are about to leave. Until then they would keep the group alive as an undeclared one.
		for _, m := range g.Members() {
			t.removeMember(g, message.SessionID{Mountpoint: k.Mountpoint, ClientID: m.ClientID})
		}
	}
	g.setDeclaration(d)
	t.deleteIfEmpty(g)
}

// ExplainClosedGroup implements session.Config.ExplainClosedGroup.
func (r *Router) ExplainClosedGroup(id message.SessionID, filter string) string {
	name, inner, isShared := topic.SplitShare(filter)
	if !isShared {
		return ""
	}
	switch g := r.FindRoster(group.Key{Mountpoint: id.Mountpoint, Name: name, Filter: inner}); {
	case g == nil:
	case g.Declaration().IsHistory():
		return "the group is a history"
	case g.Declaration().IsSink() && !id.Has(message.ReportsResults):
		return "the group belongs to a sink"
	}
	return ""
}

// setMember adds a session to a group, replaces its options there, or removes it.
// session is nil if the metadata has none any more.
func (t *tables) setMember(sm state.SharedMember, session *state.Session, present bool) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	g := t.openRoster(group.Key{Mountpoint: sm.Session.Mountpoint, Name: sm.Group, Filter: sm.Inner})
	defer t.deleteIfEmpty(g)
	if !present {
		t.removeMember(g, sm.Session)
		return
	}
	p := t.presences[sm.Session]
	if p == nil {
		p = &presence{}
		t.presences[sm.Session] = p
	}
	p.session.Store(cmp.Or(session, &state.Session{Owner: sm.Node, OfflineSince: 1}))
	sub := sm.Subscription
	m := &dispatch.Member{ClientID: sm.Session.ClientID, IsDurable: sm.Durable, QoS: sub.QoS, RetainAsPublished: sub.RetainAsPublished}
	if sub.Identifier != 0 {
		m.SubscriptionIDs = []uint32{sub.Identifier}
	}
	g.setMember(p, m)
	if !p.groups.Set(g, struct{}{}) {
		g.size.Add(1)
	}
}

// removeMember does nothing unless the session is a member. The caller has locked sessionsMu.
func (t *tables) removeMember(g *roster, id message.SessionID) {
	p := t.presences[id]
	if p == nil {
		return
	}
	g.setMember(p, nil)
	if p.groups.Delete(g) {
		g.size.Add(-1)
	}
	if p.groups.Len() == 0 {
		delete(t.presences, id)
	}
}

// updatePresence changes the registration of a session in all its groups, or with nil removes the session from them.
func (r *Router) updatePresence(id message.SessionID, s *state.Session) {
	t := &r.tables
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	p := t.presences[id]
	if p == nil {
		return
	}
	p.session.Store(s)
	for g := range p.groups.All() {
		g.recordSession(p)
		if s == nil {
			g.size.Add(-1)
		}
	}
	r.groups.Wake()
	if s == nil {
		delete(t.presences, id)
		r.startTask(func() { t.removePresence(p) }) // all clients wait for Apply, and a session may be in very many groups
	}
}

func (t *tables) removePresence(p *presence) {
	for g := range p.groups.All() {
		t.sessionsMu.Lock()
		g.setMember(p, nil)
		t.deleteIfEmpty(g)
		t.sessionsMu.Unlock()
	}
}
