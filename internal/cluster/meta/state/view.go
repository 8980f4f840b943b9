package state

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// View is the metadata at one moment. One that was taken from a copied state does not change, and
// many goroutines may read it.
type View struct {
	index      uint64
	cluster    message.ClusterID
	generation message.Generation
	// generationEnds are the ends of the former generations, oldest first.
	generationEnds []*GenerationEnd
	// level is the highest level of commands that all members know.
	level uint32
	// firstLevel is the level at which the cluster was created, or 0 if that was below LevelReplicas.
	firstLevel uint32
	// stamp is the highest stamp of the applied commands.
	stamp uint64
	// restore is the id of the unfinished restore of a backup, or 0.
	restore uint64
	// restoredFile is the SHA-256 of the file that the last restore loaded completely. Its bytes are never changed.
	restoredFile []byte
	// stopHolder is the member that has reserved the right to stop, or 0.
	stopHolder message.NodeID
	// manifests counts the manifests that have changed something.
	manifests uint64

	members  sorted.Map[message.NodeID, *Member]
	sessions sorted.Map[string, *Session] // SessionID.Key
	subs     subTable
	routes   sorted.Map[string, route] // mountpoint, NUL, filter
	// memberships are those of clean sessions, by SessionID.Key. Durable sessions are members by their
	// subscriptions.
	memberships sorted.Map[string, memberships]
	retained    sorted.Set[*Retained] // has no keys, which would repeat each topic
	tombstones  sorted.Map[string, tombstone]
	origins     sorted.Map[message.NodeID, Origin]
	keys        sorted.Map[string, *Key] // hash, scope
	settings    sorted.Map[string, string]
	// wills are those that their nodes publish, orphanedWills those that the leader does, by SessionID.Key.
	wills, orphanedWills sorted.Map[string, *Will]
	bans                 sorted.Map[string, *ban.Ban] // Target.Key
	replicas             sorted.Map[message.NodeID, Replica]
	declared             sorted.Map[string, declared] // declarationKey
	owners               sorted.Map[Entry, string]
	// accounts is replaced as a whole, so copies of the state share it.
	accounts *account.Table

	// usage, by user name, connections and sessionMemory follow from sessions, and are not in snapshots.
	usage         sorted.Map[string, Usage]
	connections   sorted.Map[string, int32]
	sessionMemory int64
}

// Index returns the last index that the view contains.
func (v *View) Index() uint64 { return v.index }

// Cluster returns the cluster's id and generation.
func (v *View) Cluster() (message.ClusterID, message.Generation) { return v.cluster, v.generation }

// ClusterID returns the cluster's id, or 0 before the first command.
func (v *View) ClusterID() message.ClusterID { return v.cluster }

// LastStamp returns the highest stamp of the applied commands.
func (v *View) LastStamp() uint64 { return v.stamp }

// Origin returns the progress of a proposer, if it has proposed a command.
func (v *View) Origin(id message.NodeID) (Origin, bool) { return v.origins.Get(id) }

// Level returns the level of commands that is enabled in the cluster.
func (v *View) Level() uint32 { return v.level }

// Members returns all members, ordered by id.
func (v *View) Members() []*Member { return v.members.Values() }

// Member returns one member.
func (v *View) Member(id message.NodeID) (*Member, bool) { return v.members.Get(id) }

// Session returns the registration of a session.
func (v *View) Session(id message.SessionID) (*Session, bool) { return v.sessions.Get(id.Key()) }

// Sessions calls fn for each session from that id on, in order, until it returns false.
func (v *View) Sessions(from message.SessionID, fn func(*Session) bool) {
	v.SessionsByID(from, func(_ message.SessionID, s *Session) bool { return fn(s) })
}

// SessionsByID is like Sessions, for callers that need few of the registrations. To read one takes
// several times as long as to read its id, because it is elsewhere in memory.
func (v *View) SessionsByID(from message.SessionID, fn func(message.SessionID, *Session) bool) {
	pivot := from.Key()
	if from == (message.SessionID{}) {
		pivot = ""
	}
	v.sessions.Ascend(pivot, func(key string, s *Session) bool {
		id, err := message.ParseKey(key)
		return err != nil || fn(id, s)
	})
}

// SessionCount returns the number of sessions.
func (v *View) SessionCount() int { return v.sessions.Len() }

// Mountpoints returns the mountpoints of all sessions, in order. It takes one look-up for each.
func (v *View) Mountpoints() (list []string) {
	for pivot, more := "", true; more; {
		more = false
		v.sessions.Ascend(pivot, func(_ string, e *Session) bool {
			list = append(list, e.ID.Mountpoint)
			pivot, more = e.ID.Mountpoint+"\x01", true // after all keys that begin with the mountpoint and NUL
			return false
		})
	}
	return list
}

// Subscriptions returns the subscriptions of a registered session, ordered by filter.
func (v *View) Subscriptions(id message.SessionID) []message.Subscription {
	var out []message.Subscription // without spare capacity, because callers may keep it
	for run := range v.subs.runsOf(id.Key()) {
		out = slices.Grow(out, len(run))
		for _, h := range run {
			out = append(out, h.sub)
		}
	}
	return out
}

// CountSubscriptions returns the number of subscriptions of a registered session.
func (v *View) CountSubscriptions(id message.SessionID) (n int) {
	for run := range v.subs.runsOf(id.Key()) {
		n += len(run)
	}
	return n
}

// Subscription returns the subscription of a registered session with this filter.
func (v *View) Subscription(id message.SessionID, filter string) (message.Subscription, bool) {
	e, ok := v.subs.get(id.Key(), filter)
	return e.sub, ok
}

// CleanRoutes calls fn for each filter and each node that has clean sessions with it, until fn returns false.
func (v *View) CleanRoutes(fn func(Route) bool) {
	for _, r := range v.routes.Scan {
		for _, n := range r.nodes {
			if n.clean && !fn(Route{Mountpoint: r.mountpoint(), Filter: r.filter(), Node: n.node}) {
				return
			}
		}
	}
}

// RoutesFrom calls fn for each filter and each node with subscribers of it, from that mountpoint and filter on, in
// order, until fn returns false. A filter that large sessions have is included with node 0.
func (v *View) RoutesFrom(mountpoint, filter string, fn func(Route) bool) {
	v.routes.Ascend(routeKey(mountpoint, filter), func(_ string, r route) bool {
		found := Route{Mountpoint: r.mountpoint(), Filter: r.filter()}
		for _, n := range r.nodes {
			found.Node = n.node
			if !fn(found) {
				return false
			}
		}
		return true
	})
}

// SharedMembers calls fn for each member of a shared group until it returns
// false.
func (v *View) SharedMembers(fn func(*SharedMember) bool) {
	for e := range v.subs.scan {
		if !topic.IsShared(e.sub.Filter) {
			continue // before m is allocated, because most subscriptions are not shared
		}
		id, _ := message.ParseKey(e.session)
		if m, _ := newSharedMember(id, 0, e.sub); !fn(&m) {
			return
		}
	}
	v.eachMembership(fn)
}

// Retained returns the retained message of a topic.
func (v *View) Retained(mountpoint, topic string) (*message.Packed, bool) {
	if r, ok := v.retained.Get(retainedAt(mountpoint, topic)); ok {
		return &r.Message, true
	}
	return nil, false
}

// RetainedFrom calls fn for each retained message from that mountpoint and topic on, in order,
// until it returns false.
func (v *View) RetainedFrom(mountpoint, topic string, fn func(*Retained) bool) {
	v.retained.Ascend(retainedAt(mountpoint, topic), fn)
}

// RetainedSince calls fn for each retained message that was set after a time of Stamp, until it
// returns false.
func (v *View) RetainedSince(stamp uint64, fn func(*message.Packed) bool) {
	v.retained.Scan(func(r *Retained) bool { return r.Stamp.Time <= stamp || fn(&r.Message) })
}

// AllRetained calls fn for each retained message, ordered by mountpoint and
// topic, until it returns false.
func (v *View) AllRetained(fn func(*message.Packed) bool) {
	v.retained.Scan(func(r *Retained) bool { return fn(&r.Message) })
}

// Event is a change for an Observer: one of the types below.
type Event any

// SessionChanged reports that a session was registered (Old is nil), changed, or deleted (New is nil).
type SessionChanged struct{ Old, New *Session }

// SubscriptionsChanged reports that the subscriptions of a durable session changed.
type SubscriptionsChanged struct {
	Session message.SessionID
	Added   []message.Subscription
	Removed []string
}

// RouteChanged reports that a node got its first or lost its last clean session with a filter. Durable sessions do not
// count: observers find their node by SessionChanged and their filters by SubscriptionsChanged.
type RouteChanged struct {
	Mountpoint, Filter string
	Node               message.NodeID
	Present            bool
}

// SharedChanged reports that a member joined a shared group, changed its subscription, or left. When its
// session moves, there is only a SessionChanged.
type SharedChanged struct {
	Member  SharedMember
	Present bool
}

// GroupsLeft reports that a session left all its shared groups. SharedChanged events follow for groups in which
// it remains.
type GroupsLeft struct{ Session message.SessionID }

// RetainedChanged reports that the retained message of a topic changed. Message is nil if it was deleted.
type RetainedChanged struct {
	Mountpoint, Topic string
	Message           *message.Packed
}

// MemberChanged reports that a member was added (Old is nil), changed, or removed (New is nil).
type MemberChanged struct{ Old, New *Member }

// SettingsChanged reports that cluster-wide settings changed.
type SettingsChanged struct{}

// LevelChanged reports the level of a new cluster, or that the level was raised.
type LevelChanged struct{ Level uint32 }

// ViewConfirmed reports that the provisional view, with the changes since, equals the committed state. The
// observer need not rebuild its tables.
type ViewConfirmed struct{}
