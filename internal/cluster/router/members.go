package router

import (
	"slices"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// groupKey identifies a shared group within a mountpoint. The same group name with another filter
// is another group.
type groupKey struct{ name, filter string }

// presence is the owner and connection state of a session, shared by all its group members.
type presence struct {
	node    atomic.Uint64 // message.NodeID of the session's owner
	online  atomic.Bool
	stamp   atomic.Uint64                  // of its registration
	ended   atomic.Bool                    // the session has left all its groups, but some still list it
	members smallmap.Map[*roster, *member] // guarded by tables.sessionsMu
}

// member is the membership of one session in one group.
type member struct {
	*presence
	group   *roster
	session message.SessionID
	hash    uint64 // of the client id, for ByTopic
	durable bool
	sub     subOptions
	ids     []uint32 // the subscription identifier, if there is one
	// rank and position say where the member is in its group, guarded by group.mu. rank is nil after
	// the member has left.
	rank     *rank
	position int
}

func (p *presence) owner() message.NodeID { return message.NodeID(p.node.Load()) }

// listMembers lists the members of the session in all its groups. The caller holds tables.sessionsMu.
func (p *presence) listMembers() (list []*member) {
	p.members.Each(func(_ *roster, m *member) { list = append(list, m) })
	return list
}

// rankKey returns the key of the rank that m belongs to.
func (m *member) rankKey() rankKey {
	return rankKey{node: m.owner(), online: m.online.Load()}
}

// deleteIfEmpty deletes a group without members, unless another has taken its place. The caller holds
// sessionsMu.
func (t *tables) deleteIfEmpty(g *roster) {
	groups := t.getOrCreate(g.mountpoint).groups
	if now, _ := groups.Get(g.key.filter, g.key); now == g && g.isEmpty() {
		groups.Delete(g.key.filter, g.key)
		t.sortedGroups.Delete(g)
	}
}

// openRoster finds or adds a group. The caller holds sessionsMu.
func (t *tables) openRoster(mountpoint string, key groupKey) *roster {
	groups := t.getOrCreate(mountpoint).groups
	g, ok := groups.Get(key.filter, key)
	if !ok {
		g = &roster{mountpoint: mountpoint, key: key}
		groups.Set(key.filter, key, g)
		t.sortedGroups.Set(g)
	}
	return g
}

// setDeclaration declares a group, or with nil makes it an ordinary one.
func (t *tables) setDeclaration(k group.Key, d *groupinfo.Declaration) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	g := t.openRoster(k.Mountpoint, groupKey{k.Name, k.Filter})
	g.declaration.Store(d)
	t.deleteIfEmpty(g)
}

// setMember adds a session to a group, replaces its options there, or removes it.
// session is nil if the metadata has none any more.
func (t *tables) setMember(sm state.SharedMember, session *state.Session, present bool) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	g := t.openRoster(sm.Session.Mountpoint, groupKey{sm.Group, sm.Inner})
	defer t.deleteIfEmpty(g)
	p := t.presences[sm.Session]
	if p == nil {
		p = &presence{}
		t.presences[sm.Session] = p
	}
	if old, ok := p.members.Get(g); ok {
		g.remove(old)
	}
	if present {
		p.node.Store(uint64(sm.Node))
		if session != nil {
			p.node.Store(uint64(session.Owner))
			p.online.Store(session.IsConnected())
			p.stamp.Store(session.Stamp.Time)
		}
		m := &member{presence: p, group: g, session: sm.Session, hash: lending.Hash(sm.Session.ClientID), durable: sm.Durable, sub: subOptionsOf(sm.Subscription, nil)}
		if m.sub.identifier != 0 {
			m.ids = []uint32{m.sub.identifier}
		}
		p.members.Set(g, m)
		g.add(m)
	} else if p.members.Delete(g); p.members.Len() == 0 {
		delete(t.presences, sm.Session)
	}
}

// maxRankedAtOnce limits the members that change their ranks while all clients wait for Apply. A session
// may be in very many groups.
const maxRankedAtOnce = 256

// onGroupsLeft removes a session from all its groups. If the session joins groups again, it gets another
// presence.
func (r *Router) onGroupsLeft(id message.SessionID) {
	r.changePresence(id, func(p *presence) {
		delete(r.tables.presences, id)
		p.ended.Store(true)
		p.online.Store(false)
	})
}

// updatePresence updates the owner and connection state of a session in all its groups.
func (r *Router) updatePresence(s *state.Session) {
	r.changePresence(s.ID, func(p *presence) {
		p.node.Store(uint64(s.Owner))
		p.stamp.Store(s.Stamp.Time)
		p.online.Store(s.IsConnected())
	})
}

// changePresence changes the presence of a session, if it is in groups.
func (r *Router) changePresence(id message.SessionID, change func(*presence)) {
	var members []*member
	t := &r.tables
	t.sessionsMu.Lock()
	if p := t.presences[id]; p != nil {
		change(p)
		members = p.listMembers()
	}
	t.sessionsMu.Unlock()
	if len(members) > 0 {
		r.updateRanks(members)
	}
}

// updateRanks updates the ranks of members after a change of their presence. Very many are updated in the
// background. Until then each choice of a member updates all ranks of its group first.
func (r *Router) updateRanks(members []*member) {
	t := &r.tables
	update := func() {
		defer r.groups.Wake()
		for part := range slices.Chunk(members, maxRankedAtOnce) {
			t.sessionsMu.Lock()
			for _, m := range part {
				if m.group.updateRank(m); m.ended.Load() {
					t.deleteIfEmpty(m.group)
				}
			}
			t.sessionsMu.Unlock()
		}
	}
	if len(members) <= maxRankedAtOnce {
		update()
		return
	}
	t.outdatedRanks.Add(1)
	r.startTask(func() {
		update()
		t.outdatedRanks.Add(-1)
	})
}

// findGroup returns nil if the group has neither members nor a declaration.
func (r *Router) findGroup(mountpoint string, key groupKey) *roster {
	t := r.tables.lookup(mountpoint)
	if t == nil {
		return nil
	}
	g, _ := t.groups.Get(key.filter, key)
	return g
}
