package router

import (
	"cmp"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/session"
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

// version is the metadata index of the routing tables. readTables returns the exact index at which
// a message was matched. Clean sessions that began later do not get a repetition of the message.
type version struct {
	mu       sync.Mutex    // serialises changes
	sequence atomic.Uint64 // odd while the tables change
	index    atomic.Uint64
}

// edition identifies one state of the tables. A goroutine that caches the result of a match has to
// read the edition before the match.
func (v *version) edition() uint64 { return v.sequence.Load() }

// changeEdition follows the change of a clean session's subscription, which has no index.
func (v *version) changeEdition() { v.sequence.Add(2) }

// changeTables runs fn, which updates the tables to index.
func (v *version) changeTables(index uint64, fn func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sequence.Add(1)
	defer v.sequence.Add(1) // fn may panic
	fn()
	v.index.Store(index)
}

// versionTries limits how often readTables repeats a read during which the tables changed. After
// that it blocks changes.
const versionTries = 8

// readTables runs fn, which must only read the tables, until the tables did not change meanwhile.
// It returns the index of the tables that fn has read.
func (v *version) readTables(fn func()) uint64 {
	for range versionTries {
		n := v.sequence.Load()
		if n&1 != 0 {
			runtime.Gosched()
			continue
		}
		fn()
		if index := v.index.Load(); v.sequence.Load() == n {
			return index
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	fn()
	return v.index.Load()
}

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
