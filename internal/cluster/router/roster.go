package router

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// roster has the members of a shared group on all nodes. They are sorted into ranks when they change, so that the
// choice of a member costs the same with ten members and ten thousand; only ByTopic looks at each.
type roster struct {
	mountpoint  string
	key         groupKey
	version     atomic.Uint64 // see group.Roster
	declaration atomic.Pointer[groupinfo.Declaration]

	mu    sync.Mutex // guards the fields below; taken after tables.sessionsMu and Queue.mu
	ranks []*rank    // those with members; at most four for each node
	turn  int        // number of dispatches; rotates the members of equal tier
	// refusedSince is the time of the first refusal since forgetRefusals; zero without one.
	refusedSince time.Time
}

// rankKey has all that distinguishes the members of a group in the choice of one.
type rankKey struct {
	node   message.NodeID
	online bool
	// refusedRecently: the member has refused a message, for example because its queue was full.
	refusedRecently bool
}

// rank has the members with one key, in any order.
type rank struct {
	rankKey
	members []*member
}

// refusalPause is the time for which members that refused a message come after the others.
const refusalPause = 100 * time.Millisecond

// isBefore orders groups by mountpoint, filter and name.
func (g *roster) isBefore(o *roster) bool {
	return cmp.Or(cmp.Compare(g.mountpoint, o.mountpoint), cmp.Compare(g.key.filter, o.key.filter), cmp.Compare(g.key.name, o.key.name)) < 0
}

func (g *roster) add(m *member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.version.Add(1)
	g.place(m, m.rankKey())
}

func (g *roster) remove(m *member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.version.Add(1)
	g.takeOut(m)
}

func (g *roster) isEmpty() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.ranks) == 0 && g.Declaration() == nil
}

// updateRank moves members to the ranks for their current owners and connection states, unless they have
// left the group, and removes those whose session has left all groups.
func (g *roster) updateRank(members ...*member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.version.Add(1)
	for _, m := range members {
		switch key := m.rankKey(); {
		case m.rank == nil:
		case m.ended.Load():
			g.takeOut(m)
		case key.node != m.rank.node || key.online != m.rank.online:
			g.place(m, key)
		}
	}
}

// recordRefusal makes choices prefer other members for refusalPause, unless m has left the group or
// changes its state before.
func (g *roster) recordRefusal(m *member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m.rank == nil || m.rank.refusedRecently {
		return
	}
	if g.refusedSince.IsZero() {
		g.refusedSince = time.Now()
	}
	key := m.rank.rankKey
	key.refusedRecently = true
	g.place(m, key)
}

// forgetRefusals undoes recordRefusal for all members after refusalPause. The caller holds mu.
func (g *roster) forgetRefusals() {
	if g.refusedSince.IsZero() || time.Since(g.refusedSince) < refusalPause {
		return
	}
	g.refusedSince = time.Time{}
	for _, m := range g.concatMembers() {
		key := m.rank.rankKey
		key.refusedRecently = false
		g.place(m, key)
	}
}

// place moves m to the rank with key. The caller holds mu.
func (g *roster) place(m *member, key rankKey) {
	if m.rank != nil && m.rank.rankKey == key {
		return
	}
	g.takeOut(m)
	i := slices.IndexFunc(g.ranks, func(r *rank) bool { return r.rankKey == key })
	if i < 0 {
		i = len(g.ranks)
		g.ranks = append(g.ranks, &rank{rankKey: key})
	}
	r := g.ranks[i]
	m.rank, m.position = r, len(r.members)
	r.members = append(r.members, m)
}

// takeOut removes m from its rank, if it has one. The caller holds mu.
func (g *roster) takeOut(m *member) {
	r := m.rank
	if r == nil {
		return
	}
	last := len(r.members) - 1
	r.members[m.position], r.members[last].position = r.members[last], m.position
	r.members[last] = nil
	r.members, m.rank = r.members[:last], nil
	if last == 0 {
		g.ranks = slices.DeleteFunc(g.ranks, func(o *rank) bool { return o == r })
	}
}

// listMembers may include members whose session has ended just now.
func (g *roster) listMembers() []*member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.concatMembers()
}

// concatMembers is listMembers for callers that hold mu.
func (g *roster) concatMembers() (all []*member) {
	for _, r := range g.ranks {
		all = append(all, r.members...)
	}
	return all
}

func (g *roster) name() group.Key {
	return group.Key{Mountpoint: g.mountpoint, Name: g.key.name, Filter: g.key.filter}
}

// Version implements group.Roster.
func (g *roster) Version() uint64 { return g.version.Load() }

// Declaration implements group.Roster.
func (g *roster) Declaration() *groupinfo.Declaration { return g.declaration.Load() }

// Members implements group.Roster.
func (g *roster) Members() []lending.Member {
	members := g.listMembers()
	list := make([]lending.Member, 0, len(members))
	for _, m := range members {
		if m.ended.Load() { // it would hide a new member with the same client id
			continue
		}
		list = append(list, lending.Member{
			ClientID: m.session.ClientID, Node: m.owner(), Stamp: m.stamp.Load(), IsOnline: m.online.Load(), IsDurable: m.durable,
			QoS: m.sub.qos, RetainAsPublished: m.sub.retainAsPublished, SubscriptionIDs: m.ids,
		})
	}
	return list
}
