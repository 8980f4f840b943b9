package state

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Stamp orders changes that different nodes made without contact. It has a hybrid logical clock
// (Unix milliseconds << 16 | counter) and the node that generated it.
type Stamp struct {
	Time uint64
	Node message.NodeID
}

// After reports whether s is later than o.
func (s Stamp) After(o Stamp) bool {
	return cmp.Or(cmp.Compare(s.Time, o.Time), cmp.Compare(s.Node, o.Node)) > 0
}

// Member is a node of the cluster.
type Member struct {
	ID      message.NodeID
	Name    string
	Address string
	Version string
	// Incarnation of the last NodeUp or NodeDown.
	Incarnation uint32
	// Up is false from NodeDown until the next NodeUp.
	Up bool
	// JoinedAt is the time of the join in Unix milliseconds.
	JoinedAt int64
	// Level is the highest level of commands that the version of the member can apply.
	Level uint32
	// Joining: the member was added and has not proposed a command yet. Its join may have failed.
	Joining bool
	// Witness: the member votes, but has no clients and no messages. All other members are data nodes.
	Witness bool
	// Zone is the member's cluster.zone. It is empty below LevelV06.
	Zone string
}

// Source is one tenure of a former owner that may still hold messages of a session.
//
// For example, a client connects to node A at index 10, and to node B at index 25. The session then has the owner B with Since 25, and
// the source {Node: A, Since: 10, Until: 25}. B removes that source when it has fetched the queue. If the client returns to A before
// that, both A and B are sources.
type Source struct {
	Node message.NodeID
	// Epoch is that of the last registration in the tenure.
	Epoch message.Epoch
	// Since and Until limit the indexes at which the node owned the session: at Since or later, and
	// before Until. Messages matched there are for this source to deliver or to hand over.
	Since, Until uint64
	// UntilStamp is the stamp of the registration that ended the tenure. The node cannot have a message that was first
	// queued for that registration or a later one. Unlike indexes, stamps also exist without a quorum.
	UntilStamp uint64
	// UpperHalf: the source used packet identifiers of the upper half.
	UpperHalf bool
	// Copied: the messages were fetched from the replica of the node, so nobody waits for the node. It remains a
	// source because it may have further messages when it returns.
	Copied bool
}

// isSameTenure ignores the fields that may differ between the proposer of a command and the state.
func (s Source) isSameTenure(other Source) bool {
	s.Copied, s.UntilStamp = other.Copied, other.UntilStamp
	return s == other
}

// Absence is the reason why a session is offline.
type Absence = metapb.Absence

// Reasons of absence. Unspecified is for sessions that are online.
const (
	AbsenceUnspecified = metapb.Absence_ABSENCE_UNSPECIFIED
	// AbsenceEnded: the client or its owner ended the connection.
	AbsenceEnded = metapb.Absence_ABSENCE_ENDED
	// AbsenceOwnerDown: the owner was declared down. It may only be isolated, and still serve the
	// client.
	AbsenceOwnerDown = metapb.Absence_ABSENCE_OWNER_DOWN
)

// Session is the registration of a session. It is immutable. Every node has one for each session, so the small fields
// are together, where they need no padding.
type Session struct {
	ID message.SessionID

	// Owner is the node that the client is or was connected to, and Previous is the owner before the last
	// registration, or 0. They may be the same node.
	Owner, Previous message.NodeID
	// Epoch identifies the registration.
	Epoch message.Epoch
	// OverlayIndex is the Index that the epoch of this registration has in a provisional view. A connection that was registered during a
	// netsplit keeps using that epoch after the merge has given the session another one, so HasEpoch accepts both.
	OverlayIndex uint64
	// Stamp is that of the last registration. CleanStartStamp is the time of the last clean start,
	// which removed all subscriptions with an earlier stamp.
	Stamp           Stamp
	CleanStartStamp uint64

	// Sources are former owners whose messages the owner has to fetch, oldest first.
	Sources []Source
	// Copied says which messages were fetched from replicas, at most once for each node.
	Copied []CopiedQueue
	// Since is the first index whose matched messages are for the owner; earlier ones are for the
	// sources. It is 0 if there are no sources, and for a registration without a quorum, whose
	// matches have no index.
	Since uint64
	// Forgotten is the index at which the client was told that it has no session, although the session exists, or 0. The client has then
	// discarded its messages in flight, so those of all tenures that had ended by that index are sent as new messages.
	Forgotten uint64

	// ConnectedAt and OfflineSince are in Unix milliseconds. OfflineSince is 0 while the client is
	// connected.
	ConnectedAt, OfflineSince int64
	// User is the user who was authorised for the subscriptions. It is nil if another user has
	// resumed the session since, or if the session is older than levelUser.
	User *message.User
	// LastLogin is the user of the last client if that differs from User, and otherwise nil. Use Login to read it. It is stored from
	// LevelSeals on.
	LastLogin *message.User

	// Incarnation is that of the owner at the registration.
	Incarnation uint32
	// Proof says how the result of Login was authenticated. It is stored from LevelV10 on.
	Proof message.Proof
	// Absence is the reason why the session is offline.
	Absence Absence
	// Durable sessions outlive their connection by Expiry seconds.
	Expiry  uint32
	Durable bool
	// Present: the last registration has resumed a durable session.
	Present bool
	// UpperHalf says that the owner gives new messages the packet identifiers of the upper half of the range. An owner changes the half if
	// a source is missing, so that it uses no identifier that is in flight there.
	UpperHalf bool
	// ResetPending says that the client may have missed the CONNACK that Forgotten records, so the next CONNACK has to say again that
	// there is no session. It is false below levelResets.
	ResetPending bool
	// SubscriptionsRemoved: the user may not have some subscriptions, or has had a wide filter. Queued messages are
	// delivered only if they match a subscription that is allowed.
	SubscriptionsRemoved bool
	// Large: the session has so many subscriptions that its routes do not name its node; they would
	// take too long to change with each move. Members may disagree on this.
	Large bool
	// WithoutQuorum: the last registration was answered during a netsplit. It is false below LevelWills.
	WithoutQuorum bool
}

// IsConnected reports whether the client is connected.
func (s *Session) IsConnected() bool { return s.OfflineSince == 0 }

// HasSource reports whether a node may hold messages that the owner has not fetched.
func (s *Session) HasSource(node message.NodeID) bool {
	return slices.ContainsFunc(s.Sources, func(src Source) bool { return src.Node == node })
}

// HasForgotten reports whether the client has lost its state of the messages in flight from a source.
// They are then sent as new messages.
func (s *Session) HasForgotten(src Source) bool { return src.Until > 0 && src.Until <= s.Forgotten }

// HasForgottenNode is HasForgotten for all tenures on a node. One without a quorum may have come last, although it is the first source.
func (s *Session) HasForgottenNode(node message.NodeID) bool {
	return s.HasSource(node) && !slices.ContainsFunc(s.Sources, func(src Source) bool { return src.Node == node && !s.HasForgotten(src) })
}

// HasEpoch reports whether e is the epoch of the current registration, or the one given out when the
// session was registered without a quorum.
func (s *Session) HasEpoch(e message.Epoch) bool {
	return s.Epoch == e || s.OverlayIndex != 0 && s.OverlayIndex == e.Index
}

// Route announces that a node has subscribers of a filter.
type Route struct {
	Mountpoint, Filter string
	Node               message.NodeID
}

// SharedMember is a member of a shared group.
type SharedMember struct {
	Session message.SessionID
	// Node is the node of a clean session. It is 0 for a durable session, whose registration has
	// the owner.
	Node  message.NodeID
	Group string
	// Subscription has the filter as the client sent it, with "$share/group/". Inner is the filter
	// without that prefix.
	Subscription message.Subscription
	Inner        string
	// Durable members come from the subscriptions of durable sessions, the others from JoinShared.
	Durable bool
}

// Retained is the current retained message of a topic.
type Retained struct {
	Message message.Packed
	Stamp   Stamp
	writer  writer
}

// Registration is the result of Register: the session as it was registered.
type Registration struct {
	Session
	// Index is the index at which it was committed. Connected: the session had a connection on Previous.
	Index     uint64
	Connected bool
	// Rank has those counts of the user that this registration has raised, with their new values. It orders concurrent clients.
	Rank Usage
}

// StampAt returns the highest Stamp.Time within a Unix millisecond.
func StampAt(ms int64) uint64 { return uint64(ms)<<16 | 0xFFFF }

// MillisOf reverses StampAt.
func MillisOf(stamp uint64) int64 { return int64(stamp >> 16) }
