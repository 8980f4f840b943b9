package router

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// roster has the members of a shared group on all nodes.
type roster struct {
	key         group.Key
	version     atomic.Uint64 // see group.Roster
	size        atomic.Int64  // number of members whose sessions have not ended
	declaration atomic.Pointer[groupinfo.Declaration]

	mu      sync.Mutex // guards the fields below; taken after tables.sessionsMu and Queue.mu
	members smallmap.Map[*presence, *dispatch.Member]
	lineup  lineup
	// changes has one element for each of the last versions. Elements never change, so readers need no copy.
	changes []dispatch.Change
}

// isBefore orders groups by mountpoint, filter and name.
func (g *roster) isBefore(o *roster) bool {
	return cmp.Or(cmp.Compare(g.key.Mountpoint, o.key.Mountpoint), cmp.Compare(g.key.Filter, o.key.Filter), cmp.Compare(g.key.Name, o.key.Name)) < 0
}

// Version implements group.Roster.
func (g *roster) Version() uint64 { return g.version.Load() }

// Declaration implements group.Roster.
func (g *roster) Declaration() *groupinfo.Declaration { return g.declaration.Load() }

func (g *roster) setDeclaration(d *groupinfo.Declaration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	former := g.declaration.Swap(d)
	if former.IsSink() != d.IsSink() || former.IsHistory() != d.IsHistory() { // other members are now listed
		g.version.Add(1)
		g.changes = nil
	}
}

func (g *roster) isEmpty() bool { return g.size.Load() == 0 && g.Declaration() == nil }

// hasClients reports whether the group has a member that is not built in.
func (g *roster) hasClients() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, m := range g.members.All() {
		if p.session.Load() != nil && !(message.SessionID{ClientID: m.ClientID}).Has(message.ReportsResults) {
			return true
		}
	}
	return false
}

// setMember adds or replaces the member of a session, or with nil removes it.
func (g *roster) setMember(p *presence, m *dispatch.Member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m != nil {
		g.members.Set(p, m)
		g.addChange(dispatch.Change{Member: describeMember(m, p.session.Load())})
		return
	}
	former, ok := g.members.Get(p)
	g.members.Delete(p)
	if ok && p.session.Load() != nil { // otherwise recordSession has reported it, and the next session may be a member by now
		g.addChange(dispatch.Change{Member: *former, HasLeft: true})
	}
}

// recordSession reports that the registration of a member has changed or ended.
func (g *roster) recordSession(p *presence) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m, ok := g.members.Get(p)
	if !ok {
		return
	}
	if s := p.session.Load(); s != nil {
		g.addChange(dispatch.Change{Member: describeMember(m, s)})
	} else {
		g.addChange(dispatch.Change{Member: *m, HasLeft: true})
	}
}

// minTracked is the number of members from which a roster keeps its changes. It keeps at most one for each member, because listing
// all members is cheaper than reading more.
const minTracked = 16

func (g *roster) addChange(c dispatch.Change) {
	g.version.Add(1)
	switch n := g.members.Len(); {
	case n < minTracked, g.Declaration().IsSink(), g.Declaration().IsHistory():
		g.changes = nil
	case len(g.changes) >= n:
		g.changes = append(slices.Clone(g.changes[len(g.changes)-n/2:]), c)
	default:
		g.changes = append(g.changes, c)
	}
}

// ChangesSince implements group.Roster.
func (g *roster) ChangesSince(version uint64) (changes []dispatch.Change, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.Version() - version
	if n > uint64(len(g.changes)) {
		return nil, false
	}
	return g.changes[len(g.changes)-int(n):], true
}

func describeMember(subscriber *dispatch.Member, s *state.Session) dispatch.Member {
	m := *subscriber
	m.Node = s.Owner
	m.Stamp = s.Stamp.Time
	m.IsOnline = s.IsConnected()
	return m
}

// Members implements group.Roster.
func (g *roster) Members() []dispatch.Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.listMembers()
}

// listMembers is Members for callers that have locked mu. The jobs of a sink are only for its built-in members, but a client may have
// subscribed before the sink was added, or on the other side of a netsplit. A history lists no member at all.
func (g *roster) listMembers() []dispatch.Member {
	if g.Declaration().IsHistory() {
		return nil
	}
	list := make([]dispatch.Member, 0, g.members.Len())
	isSink := g.Declaration().IsSink()
	for p, m := range g.members.All() {
		if isSink && !(message.SessionID{ClientID: m.ClientID}).Has(message.ReportsResults) {
			continue
		}
		if s := p.session.Load(); s != nil {
			list = append(list, describeMember(m, s))
		}
	}
	return list
}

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
