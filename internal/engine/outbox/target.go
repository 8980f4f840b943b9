package outbox

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Kind distinguishes the receivers of outboxes. The numbers are stored.
type Kind byte

// The kinds.
const (
	// ToSession is for the queue of a durable session, on whichever node owns it.
	ToSession Kind = 's'
	// ToCleanSessions is for the matching clean sessions of a node.
	ToCleanSessions Kind = 'c'
	// ToGroups has jobs for the clean members on a node, or for its partitions. They stay in the outbox until Settle.
	ToGroups Kind = 'g'
)

// Target identifies an outbox.
type Target struct {
	Kind    Kind
	Session message.SessionID // for ToSession
	Node    message.NodeID    // for the other kinds
}

// namePrefix cannot begin a client id [MQTT-1.5.4-2].
const namePrefix = "\x00out"

// Name returns the name of the outbox in the message store.
func (t Target) Name() message.SessionID {
	name := t.Session
	if t.Kind != ToSession {
		name.ClientID = t.Node.String()
	}
	name.ClientID = namePrefix + string(rune(t.Kind)) + name.ClientID
	return name
}

// ParseName reverses Target.Name. It returns false for any other queue.
func ParseName(name message.SessionID) (Target, bool) {
	rest, ok := strings.CutPrefix(name.ClientID, namePrefix)
	if !ok || rest == "" {
		return Target{}, false
	}
	if Kind(rest[0]) == ToSession {
		return Target{Kind: ToSession, Session: message.SessionID{Mountpoint: name.Mountpoint, ClientID: rest[1:]}}, true
	}
	node, err := message.ParseNodeID(rest[1:])
	return Target{Kind: Kind(rest[0]), Node: node}, err == nil
}
