package router

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// table has the routes of one mountpoint.
type table struct {
	// durable has the sessions of all nodes, clean those of this one. While a client id changes from one kind to
	// the other, both may have it.
	durable, clean *topic.Index[message.SessionID, subOptions]
	remote         *topic.Index[message.NodeID, string]
	groups         *topic.Index[group.Key, *roster]
	retained       *topic.Store[*message.Packed]
}

// tables has one table per mountpoint. A table is created at first use and never deleted: listeners
// and plugins name few mountpoints.
type tables struct {
	self         message.NodeID
	mu           sync.RWMutex // taken after sessionsMu
	byMountpoint map[string]*table

	sortedMu     sync.Mutex          // taken last
	sortedGroups sorted.Set[*roster] // those of all mountpoints, for lists

	sessionsMu    sync.Mutex                      // guards the fields below
	presences     map[message.SessionID]*presence // sessions that are members of shared groups
	registrations map[message.SessionID]*registration

	retainedBytes  atomic.Int64 // size of all retained messages
	retainedMemory atomic.Int64 // their estimated memory
}

func (t *tables) init(self message.NodeID) {
	t.self = self
	t.byMountpoint, t.sortedGroups = map[string]*table{}, sorted.NewSet((*roster).isBefore)
	t.presences, t.registrations = map[message.SessionID]*presence{}, map[message.SessionID]*registration{}
}

// lookup returns nil for an unused mountpoint.
func (t *tables) lookup(mountpoint string) *table {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byMountpoint[mountpoint]
}

func (t *tables) getOrCreate(mountpoint string) *table {
	if tb := t.lookup(mountpoint); tb != nil {
		return tb
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byMountpoint[mountpoint] == nil {
		t.byMountpoint[mountpoint] = &table{
			durable:  topic.NewIndex[message.SessionID, subOptions](),
			clean:    topic.NewIndex[message.SessionID, subOptions](),
			remote:   topic.NewIndex[message.NodeID, string](),
			groups:   topic.NewIndex[group.Key, *roster](),
			retained: topic.NewStore[*message.Packed](),
		}
	}
	return t.byMountpoint[mountpoint]
}

func (t *tables) each(fn func(mountpoint string, tb *table)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for mp, tb := range t.byMountpoint {
		fn(mp, tb)
	}
}

// copySortedGroups takes the same time for any number of groups.
func (t *tables) copySortedGroups() sorted.Set[*roster] {
	t.sortedMu.Lock()
	defer t.sortedMu.Unlock()
	return t.sortedGroups.Copy()
}

func (t *tables) countEntries() int64 {
	var n int
	t.each(func(_ string, tb *table) {
		n += tb.durable.Entries() + tb.clean.Entries() + tb.remote.Entries() + tb.groups.Entries()
	})
	return int64(n)
}

func (t *tables) countRetained() (count int64) {
	t.each(func(_ string, tb *table) { count += int64(tb.retained.Len()) })
	return count
}

func (t *tables) setRetained(mountpoint, name string, m *message.Packed) {
	store := t.getOrCreate(mountpoint).retained
	if old, ok := store.Get(name); ok {
		t.retainedBytes.Add(-int64(old.Size()))
		t.retainedMemory.Add(-int64(old.EstimateMemory()))
	}
	if m == nil {
		store.Delete(name)
		return
	}
	store.Set(name, m)
	t.retainedBytes.Add(int64(m.Size()))
	t.retainedMemory.Add(int64(m.EstimateMemory()))
}

// Apply updates the routing tables with the events of one applied batch. It implements
// meta.Observer: the store reports index as applied only after Apply has returned.
func (r *Router) Apply(index uint64, events []state.Event) {
	r.version.changeTables(index, func() { r.applyEvents(index, events) })
}

func (r *Router) applyEvents(index uint64, events []state.Event) {
	for _, e := range events {
		switch e := e.(type) {
		case state.SessionChanged:
			r.recordFormer(index, e)
			r.countClean(e)
			r.onSessionChanged(e)
		case state.SubscriptionsChanged:
			r.onSubscriptionsChanged(e)
		case state.RouteChanged:
			r.tables.setRoute(e.Mountpoint, e.Filter, e.Node, e.Present)
		case state.SharedChanged:
			s, _ := r.cfg.Metadata.Session(e.Member.Session)
			r.tables.setMember(e.Member, s, e.Present)
			r.groups.Wake()
		case state.DeclarationChanged:
			r.tables.setDeclaration(cmp.Or(e.New, e.Old).Key, e.New)
			r.groups.Wake()
		case state.GroupsLeft:
			r.updatePresence(e.Session, nil)
		case state.RetainedChanged:
			r.retainedIndex.Store(index)
			r.tables.setRetained(e.Mountpoint, e.Topic, e.Message)
		case state.MemberChanged: // package peer opens and closes the links
			if e.New == nil {
				r.former.forgetNode(e.Old.ID)
			}
			r.outboxes.Wake()
		}
	}
}

// onSessionChanged updates the tables when a session moves, connects or disconnects.
func (r *Router) onSessionChanged(e state.SessionChanged) {
	if e.New == nil { // the removal of each subscription was an event before this one
		r.tables.deleteRegistration(e.Old.ID)
		return
	}
	r.updatePresence(e.New.ID, e.New)
	if e.Old != nil && e.Old.Durable && e.Old.Owner != e.New.Owner {
		r.outboxes.Wake()
	}
	r.tables.updateRegistration(e.New)
}

func (r *Router) onSubscriptionsChanged(e state.SubscriptionsChanged) {
	for _, f := range e.Removed {
		r.tables.getOrCreate(e.Session.Mountpoint).durable.Delete(f, e.Session)
	}
	if s, ok := r.cfg.Metadata.Session(e.Session); ok {
		r.tables.addSubscriptions(s, e.Added)
	}
}

// setRoute adds or removes a route to the clean sessions of another node. Those of this node are in table.clean.
func (t *tables) setRoute(mountpoint, filter string, node message.NodeID, present bool) {
	remote := t.getOrCreate(mountpoint).remote
	if !present {
		remote.Delete(filter, node)
	} else if node != t.self {
		remote.Set(filter, node, filter)
	}
}

// Reset rebuilds the tables from the metadata: after a restored snapshot, a join, and a change of
// the view. Clean sessions of this node keep their subscriptions, and their routes are announced
// again.
func (r *Router) Reset(index uint64, v *state.View) {
	fresh := &tables{}
	fresh.init(r.cfg.Self)
	v.CleanRoutes(func(rt state.Route) bool {
		fresh.setRoute(rt.Mountpoint, rt.Filter, rt.Node, true)
		return true
	})
	cleanCounts := map[message.NodeID]int{}
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		if isClean(s) {
			cleanCounts[s.Owner]++
		}
		fresh.addSubscriptions(s, v.Subscriptions(s.ID))
		return true
	})
	v.SharedMembers(func(m *state.SharedMember) bool {
		s, _ := v.Session(m.Session)
		fresh.setMember(*m, s, true)
		return true
	})
	for _, d := range v.Declarations() {
		fresh.setDeclaration(d.Key, d)
	}
	v.AllRetained(func(m *message.Packed) bool {
		fresh.setRetained(m.Mountpoint(), m.Topic(), m)
		return true
	})
	r.clean.mu.Lock() // until the new tables are in place, so that no subscription of a clean session is lost
	for id, cs := range r.clean.sessions {
		cs.subs.Each(func(_ string, sub message.Subscription) { fresh.setSubscription(id, sub, nil) })
	}
	r.version.changeTables(index, func() {
		r.retainedIndex.Store(index)
		r.tables.replace(fresh)
	})
	r.clean.mu.Unlock()
	r.cleanCounts.replace(cleanCounts)
	r.ready.Store(true)
	r.AnnounceAgain()
	r.outboxes.Wake()
	r.groups.Wake()
}

// replace moves the content of fresh into t.
func (t *tables) replace(fresh *tables) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sortedMu.Lock()
	defer t.sortedMu.Unlock()
	t.byMountpoint, t.sortedGroups = fresh.byMountpoint, fresh.sortedGroups
	t.presences, t.registrations = fresh.presences, fresh.registrations
	t.retainedBytes.Store(fresh.retainedBytes.Load())
	t.retainedMemory.Store(fresh.retainedMemory.Load())
}

// Quorum implements meta.Observer: ok reports whether metadata can be written.
func (r *Router) Quorum(ok bool) { r.quorum.Store(ok) }
