package tap

import (
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Fate is what a node has done with a message.
type Fate string

// The values of Fate. The admin API has the same names, and explains them.
const (
	Routed    Fate = "routed"
	Unmatched Fate = "unmatched"
	Denied    Fate = "denied"
	Refused   Fate = "refused"
	Waiting   Fate = "waiting"
	Delayed   Fate = "delayed"
	Repeated  Fate = "repeated"
	Consumed  Fate = "consumed"
	Arrived   Fate = "arrived"
	Lost      Fate = "lost"
	Answered  Fate = "answered"
)

// Retention is what has happened to the retained message of a topic. It is empty if nothing has.
type Retention string

// The values of Retention.
const (
	RetainStored  Retention = "stored"
	RetainDeleted Retention = "deleted"
	RetainFailed  Retention = "failed"
)

// Kind is the type of a Receiver.
type Kind string

// The values of Kind.
const (
	Session Kind = "session"
	Group   Kind = "group"
	Sink    Kind = "sink"
	Bridge  Kind = "bridge"
	// Node stands for the clean sessions of another node, which only that node knows.
	Node Kind = "node"
)

// State says whether a Receiver can take a message at once. It is empty if that is not known.
type State string

// The values of State.
const (
	Online    State = "online"
	Offline   State = "offline"
	NoMembers State = "no_members"
	Paused    State = "paused"
)

// Receiver is one destination of a message.
type Receiver struct {
	Kind  Kind
	Name  string
	State State
	// Filter is that of a group or sink.
	Filter string
	// Node and QoS belong to the subscription of a session or bridge. A loss has neither.
	Node string
	QoS  *byte
}

// NewSessionReceiver returns the receiver for the session of a client or a bridge.
func NewSessionReceiver(id message.SessionID) Receiver {
	if name, isBridge := strings.CutPrefix(id.ClientID, message.BridgePrefix); isBridge {
		return Receiver{Kind: Bridge, Name: name}
	}
	return Receiver{Kind: Session, Name: id.ClientID}
}

// maxReceivers limits the receivers that a Record lists.
const maxReceivers = 100

// Record is the fate of one message. It belongs to one goroutine at a time.
type Record struct {
	At       time.Time
	ClientID string // of the sender
	Sender   message.Sender
	IsWill   bool
	Topic    string
	// Content is nil for a lost message that was not in memory.
	Content *Content

	Fate Fate
	// Reason explains a fate other than Routed, or RetainFailed.
	Reason    string
	Retention Retention
	Receivers []Receiver
	// MoreReceivers counts the receivers that are not listed.
	MoreReceivers int
	Due           time.Time // of a Delayed message
	JobID         string    // empty unless the message is a job
	From          string    // the node from which the message has Arrived

	watch *Watch
}

// Content has the flags and the first bytes of a message.
type Content struct {
	QoS     byte
	Retain  bool
	Payload []byte
	IsCut   bool
}

// IsFull reports whether further receivers are only counted.
func (r *Record) IsFull() bool { return len(r.Receivers) == maxReceivers }

// AddReceiver lists or counts a receiver.
func (r *Record) AddReceiver(to Receiver) {
	if r.IsFull() {
		r.MoreReceivers++
	} else {
		r.Receivers = append(r.Receivers, to)
	}
}

// End reports the record, which the caller must not use afterwards. It does nothing if r is nil.
func (r *Record) End(fate Fate, reason string) {
	if r != nil {
		r.Fate, r.Reason = fate, reason
		r.watch.Report(r)
	}
}
