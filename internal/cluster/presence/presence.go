// Package presence publishes the connects and disconnects of clients as MQTT messages.
//
// A node announces its own connections (presence.go). It records the end of a connection in the metadata only after it
// has announced it. So when a node fails, the metadata lists every client that a subscriber may believe to be online,
// and another node announces their disconnects (lost.go). Messages of different nodes can overtake each other, so each
// has a field that orders it (event.go).
package presence

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Metadata has the members and sessions of the cluster. meta.Store implements it.
type Metadata interface {
	View() *state.View
	Members() []*state.Member
	Member(id message.NodeID) (*state.Member, bool)
	Session(id message.SessionID) (*state.Session, bool)
}

// Config has the dependencies of an Announcer.
type Config struct {
	Self     message.NodeID
	Name     string // of this node
	Metadata Metadata
	// IsLinked reports whether this node can reach another one.
	IsLinked func(message.NodeID) bool
	// KnowsAllRegistrations reports whether the metadata has the registrations of all running members.
	KnowsAllRegistrations func() bool
	// Publish routes a message, also without a quorum, and counts it as a loss if that fails.
	Publish func(m *message.Message, done func(error))
	Logger  *slog.Logger
	// Clock has the times in the metadata; nil stands for the wall clock.
	Clock *steady.Clock
}

// Announcer implements session.Announcer and meta.Observer. Its methods may be called from any goroutine.
type Announcer struct {
	cfg      Config
	enabled  atomic.Bool
	warnings rate.Sometimes

	mu sync.Mutex // guards the fields below
	// online has the connected sessions of all nodes. It is nil while announcements are off. It is kept from the start,
	// before the setting is known, because the metadata drops the clients of the previous process early.
	online    map[message.SessionID]*state.Session
	names     map[message.NodeID]string // also of removed members
	lost      []*state.Session          // waiting for Run
	isRunning bool
}

// New returns an Announcer that publishes nothing until SetEnabled is called.
func New(cfg Config) *Announcer {
	return &Announcer{
		cfg: cfg, warnings: rate.Sometimes{Interval: time.Minute},
		online: map[message.SessionID]*state.Session{}, names: map[message.NodeID]string{},
	}
}

// SetEnabled turns announcements on or off.
func (a *Announcer) SetEnabled(on bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.enabled.Store(on)
	switch {
	case !on:
		a.online, a.lost = nil, nil
	case a.online == nil:
		a.loadView(a.cfg.Metadata.View())
	}
}

// IsEnabled implements session.Announcer.
func (a *Announcer) IsEnabled() bool { return a.enabled.Load() }

// AnnounceConnect implements session.Announcer.
func (a *Announcer) AnnounceConnect(p session.Presence, cleanStart bool) {
	e := a.describeConnection(p, firstRevision)
	e.login = &login{CleanSess: cleanStart, CleanStart: cleanStart, KeepAlive: int(p.KeepAlive / time.Second), ExpiryInterval: p.Expiry}
	a.publishEvent(e)
}

// AnnounceDisconnect implements session.Announcer.
func (a *Announcer) AnnounceDisconnect(p session.Presence, reason string) <-chan struct{} {
	e := a.describeConnection(p, lastRevision)
	e.Reason, e.DisconnectedAt = reason, time.Now().UnixMilli()
	return a.publishEvent(e)
}

// publishEvent returns a channel that is closed when the message has been routed, or counted as a loss.
func (a *Announcer) publishEvent(e *event) <-chan struct{} {
	routed := make(chan struct{})
	a.cfg.Publish(e.buildMessage(), func(err error) {
		if err != nil {
			a.warnings.Do(func() {
				a.cfg.Logger.Warn("a presence event did not reach all subscribers; see mqadmin losses show", "client", e.ClientID, "error", err)
			})
		}
		close(routed)
	})
	return routed
}
