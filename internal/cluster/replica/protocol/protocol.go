// Package protocol takes the decisions of package replica. The primary is the node that writes a message store, and the holder
// is the node with its replica.
//
// Each side is a value with a Step method, which takes an event and a view of the surroundings, and returns the next value and
// a list of actions. The caller performs the actions in order. Only the last one can have a result, which is the next event. The
// package has no locks, clock or I/O, so its tests can visit every state of a small cluster.
package protocol

import "github.com/mqadmin/mqadmin/internal/storage/msgstore"

// Takeover records that a holder has ended the log of a replica in order to use it. It is in force until the replica follows
// another log. The zero value means that there is none.
type Takeover struct {
	// Number counts the takeovers of the store on this holder, from 1. A primary sees 0 if it has the record from the
	// metadata.
	Number uint64
	// Log is the last log that the replica has followed, up to Position, or a later one of its series that the metadata has named
	// since. Both are 0 for a damaged replica.
	Log      uint64
	Position msgstore.Position
	// Basis is known to the holder only.
	Basis Basis
}

// Basis says what the holder knew about a replica when the takeover began. The values are stored.
type Basis uint8

// The bases of a takeover.
const (
	// BasisCurrent means that the primary has answered nothing after the replica, which was exact, sealed, or recent when the primary ended.
	BasisCurrent Basis = iota + 1
	// BasisStale means that the primary may have gone on alone. It is silent, was removed, or has ended while its replica was not recent.
	BasisStale
	// BasisFetched means that the primary has fetched a replica that was not recent. This permits no other use.
	BasisFetched
	// BasisDamaged means that the replica is damaged and the store is lost, so the readable records are all that is left.
	BasisDamaged
)

// PermitsStandIn reports whether the holder may serve the queues of an intact replica under this takeover.
func (t Takeover) PermitsStandIn() bool { return t.Basis == BasisCurrent || t.Basis == BasisStale }

// State says whether a replica may be used.
type State uint8

// The states of a replica.
const (
	// StateNone means that this node has no readable replica of the store.
	StateNone State = iota
	// StateDamaged means that the readable records are used only after the primary was removed.
	StateDamaged
	// StateBehind means that the replica is known to lack messages. It is used only after the primary was removed.
	StateBehind
	// StateStale means that the replica is not known to be recent: the primary may have gone on alone unnoticed.
	StateStale
	// StateCurrent means that the replica is exact, or that this node was following the log when it last heard of the primary.
	StateCurrent
	// StateSealed means that the primary has stopped in order, and has not been heard of since.
	StateSealed
	// StateTakenOver means that a takeover is in force.
	StateTakenOver
)

// String returns the name of the state.
func (s State) String() string {
	return [...]string{"none", "damaged", "behind", "stale", "current", "sealed", "taken over"}[s]
}

// A series consists of logs between which the store has answered no batch alone. The replica of an earlier log is therefore as good as
// that of a later one that has not reached the holder yet. The low bits of an id name the series, and the high bits count its logs.

const seriesBits = 48

// NextLog returns the id that follows a log in its series.
func NextLog(log uint64) uint64 { return log + 1<<seriesBits }

// Continues reports whether a log is equal to another one, or later in the same series. The count may have wrapped around.
func Continues(log, earlier uint64) bool {
	return IsSameSeries(log, earlier) && int64(log-earlier) >= 0
}

// IsSameSeries reports whether two logs belong to one series.
func IsSameSeries(a, b uint64) bool { return (a-b)%(1<<seriesBits) == 0 }
