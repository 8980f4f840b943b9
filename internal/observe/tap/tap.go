// Package tap passes the fate of single messages to the trace of a topic. The parts of the broker that decide about a
// message report to one Tap. While no trace is running, that costs one atomic read for each message.
package tap

import (
	"bytes"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// Watch selects the messages of a trace.
type Watch struct {
	Mountpoint, Filter string
	// Payload is the number of bytes to keep of each payload. A negative number keeps all.
	Payload int
	// Report takes a finished record. It is called under any lock, and must not wait.
	Report func(*Record)
}

// Tap has at most one Watch. The zero value and a nil Tap have none.
type Tap struct{ watch atomic.Pointer[Watch] }

// SetWatch reports the messages that w selects from now on. With nil it ends the reports.
func (t *Tap) SetWatch(w *Watch) { t.watch.Store(w) }

// IsOn reports whether a trace is running.
func (t *Tap) IsOn() bool { return t != nil && t.watch.Load() != nil }

// Begin returns a record with a copy of what it needs from m, or nil if m is not traced.
func (t *Tap) Begin(m *message.Message, sender message.Sender) *Record {
	if t == nil {
		return nil
	}
	w := t.watch.Load()
	if w == nil || m.Mountpoint != w.Mountpoint || !topic.Match(w.Filter, m.Topic) {
		return nil
	}
	if sender == (message.Sender{}) && m.Origin != nil {
		sender = m.Origin.Sender
	}
	content := &Content{QoS: m.QoS, Retain: m.Retain, Payload: m.Payload}
	if w.Payload >= 0 && len(m.Payload) > w.Payload {
		content.Payload, content.IsCut = m.Payload[:w.Payload], true
	}
	content.Payload = bytes.Clone(content.Payload)
	r := &Record{At: time.Now(), ClientID: m.Publisher, Sender: sender, Topic: m.Topic, Content: content, watch: w}
	if id := m.FindJobID(0); id.UnixMicro != 0 {
		r.JobID = id.String()
	}
	return r
}

// OnLoss reports a loss whose topic is known. It is an observer for loss.Ledger.
func (t *Tap) OnLoss(l loss.Loss) {
	if !t.IsOn() || l.Reason == loss.PublishDenied || l.Reason == loss.PublishRefused { // a refusal has a record of its own
		return
	}
	m := l.Message
	if m == nil {
		m = &message.Message{Mountpoint: l.Client.Mountpoint, Topic: l.Topic}
	}
	r := t.Begin(m, message.Sender{})
	if r == nil {
		return
	}
	if l.Message == nil {
		r.Content = nil
	}
	namesPublisher := l.Reason == loss.PublishFailed || l.Reason == loss.NotRetained && l.Message != nil
	if namesPublisher && r.ClientID == "" {
		r.ClientID = l.Client.ClientID
	} else if !namesPublisher && l.Client.ClientID != "" {
		r.AddReceiver(NewSessionReceiver(l.Client))
	}
	r.End(Lost, l.Reason.String())
}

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
