// Package tap passes the fate of single messages to the trace of a topic. The parts of the broker that decide about a
// message report to one Tap. While no trace is running, that costs one atomic read for each message.
package tap

import (
	"bytes"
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
