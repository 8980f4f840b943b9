package state

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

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
