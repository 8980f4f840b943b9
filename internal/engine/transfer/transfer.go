// Package transfer decides what happens to the messages of a session when its queue moves between nodes, and
// which QoS 2 messages are duplicates.
//
// State is a state machine without locks, clocks or I/O. Each event is a method that changes the State and returns
// decisions and writes. The caller, package queue, holds the lock, reads the clock, and adds the writes to
// the batch that stores the messages concerned. DESIGN.md lists the transitions and the invariants, and
// testdata contains traces of them.
package transfer

// State is what one node knows about the transfers of one session. The zero value is the state of a
// new session. A State is not safe for concurrent use.
type State struct {
	stage Stage
	// hadConnection is true if a client has connected since the queue was opened. The inbound packet
	// identifiers of former owners are then out of date.
	hadConnection bool
	// leftBehindKeys counts the keys that RecordLeftBehind has protected.
	leftBehindKeys uint16

	// returnedAt is the argument of Open. It matters only during the import.
	returnedAt uint64

	sequence sequence
	// keys identifies the QoS 2 messages that the session received recently.
	keys Keys
	// imported identifies the QoS 2 messages that were imported while the session has several sources, two
	// of which may hold the same message. It is kept in memory only, and can be much larger than keys.
	imported map[Key]struct{}
	// unconfirmed lists the imported messages that their source may still send to another owner.
	unconfirmed []*unconfirmedImport
	// early has the sequence numbers of the messages that were delivered during this import and may be repetitions.
	early map[Key]uint64
}

// Pack returns the two values from which Unpack restores s. ok is false if s has more to remember: keys, an import, or
// the numbers of imported messages.
func (s *State) Pack() (nextSeq uint64, hadConnection, ok bool) {
	hasRecords := len(s.keys.rings)+len(s.unconfirmed)+len(s.early) > 0 || s.imported != nil || s.leftBehindKeys > 0
	return s.sequence.next, s.hadConnection, s.stage == Settled && !hasRecords && s.sequence == plainSequence(s.sequence.next)
}

// Unpack returns the State for the results of Pack.
func Unpack(nextSeq uint64, hadConnection bool) State {
	return State{sequence: plainSequence(nextSeq), hadConnection: hadConnection}
}

// Env is what a transition needs to know about the node.
type Env struct {
	Limits
	// Now is the current time in seconds.
	Now int64
	// ProtectFor is the number of seconds for which a new key is not overwritten.
	ProtectFor int64
}

// protectUntil returns the time until which the key of a message that arrives now is not overwritten.
func (e Env) protectUntil() uint32 { return uint32(max(e.Now+e.ProtectFor, 0)) }

// Stage says whether a queue is moving, and in which direction.
type Stage byte

// The stages of a queue.
const (
	// Settled means that the queue is not moving.
	Settled Stage = iota
	// Importing means that messages from former owners are still to come. Messages that are delivered
	// on this node wait behind them.
	Importing
	// Draining means that the new owner of the session is fetching the queue.
	Draining
)

// Stage returns the current stage.
func (s *State) Stage() Stage { return s.stage }

// Open is the event that the session has been registered on this node. importing says that former owners
// still hold messages for it. returnedAt is the metadata index of its return if this node is one of them, and otherwise 0.
func (s *State) Open(importing bool, returnedAt uint64) {
	s.stage, s.early, s.returnedAt = Settled, nil, returnedAt
	if importing {
		s.stage = Importing
	}
}

// Restart is the event that the session has been found on disk at startup. Its client may have been connected
// before the restart.
func (s *State) Restart() { s.hadConnection = true }

// Attach is the event that the client has connected. It ends the import: parts that arrive later are
// placed behind all other messages.
func (s *State) Attach() { s.stage, s.hadConnection, s.early = Settled, true, nil }

// EndImport is the event that this node no longer waits for former owners, while the client is offline.
func (s *State) EndImport() {
	if s.stage == Importing {
		s.stage, s.early = Settled, nil
	}
}

// Drain is the event that the new owner has asked for a part of the queue.
func (s *State) Drain() { s.stage, s.early = Draining, nil }
