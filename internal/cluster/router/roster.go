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
