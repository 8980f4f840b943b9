package outbox

import (
	"strings"
	"unicode"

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
	// IsResent selects the second outbox of a session, or of the clean sessions of a node; see resent.go.
	IsResent bool
}

// namePrefix cannot begin a client id [MQTT-1.5.4-2].
const namePrefix = "\x00out"

// Name returns the name of the outbox in the message store.
func (t Target) Name() message.SessionID {
	name := t.Session
	if t.Kind != ToSession {
		name.ClientID = t.Node.String()
	}
	letter := rune(t.Kind)
	if t.IsResent {
		letter = unicode.ToUpper(letter)
	}
	name.ClientID = namePrefix + string(letter) + name.ClientID
	return name
}

// ParseName reverses Target.Name. It returns false for any other queue.
func ParseName(name message.SessionID) (Target, bool) {
	rest, ok := strings.CutPrefix(name.ClientID, namePrefix)
	if !ok || rest == "" {
		return Target{}, false
	}
	letter := rune(rest[0])
	t := Target{Kind: Kind(unicode.ToLower(letter)), IsResent: unicode.IsUpper(letter)}
	if t.Kind == ToSession {
		t.Session = message.SessionID{Mountpoint: name.Mountpoint, ClientID: rest[1:]}
		return t, true
	}
	node, err := message.ParseNodeID(rest[1:])
	t.Node = node
	return t, err == nil
}
