package router

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
)

// roster has the members of a shared group on all nodes.
type roster struct {
	key         group.Key
	version     atomic.Uint64 // see group.Roster
	size        atomic.Int64  // number of members whose sessions have not ended
	declaration atomic.Pointer[groupinfo.Declaration]

	mu      sync.Mutex // guards the fields below; taken after tables.sessionsMu and Queue.mu
	members smallmap.Map[*presence, *lending.Member]
	lineup  lineup
}

// isBefore orders groups by mountpoint, filter and name.
func (g *roster) isBefore(o *roster) bool {
	return cmp.Or(cmp.Compare(g.key.Mountpoint, o.key.Mountpoint), cmp.Compare(g.key.Filter, o.key.Filter), cmp.Compare(g.key.Name, o.key.Name)) < 0
}

// Version implements group.Roster.
func (g *roster) Version() uint64 { return g.version.Load() }

// Declaration implements group.Roster.
func (g *roster) Declaration() *groupinfo.Declaration { return g.declaration.Load() }

func (g *roster) isEmpty() bool { return g.size.Load() == 0 && g.Declaration() == nil }

// setMember adds or replaces the member of a session, or with nil removes it.
func (g *roster) setMember(p *presence, m *lending.Member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.version.Add(1); m != nil {
		g.members.Set(p, m)
	} else {
		g.members.Delete(p)
	}
}

// Members implements group.Roster.
func (g *roster) Members() []lending.Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.listMembers()
}

// listMembers is Members for callers that hold mu.
func (g *roster) listMembers() []lending.Member {
	list := make([]lending.Member, 0, g.members.Len())
	for p, m := range g.members.All() {
		if s := p.session.Load(); s != nil {
			m.Node, m.Stamp, m.IsOnline = s.Owner, s.Stamp.Time, s.IsConnected()
			list = append(list, *m)
		}
	}
	return list
}
