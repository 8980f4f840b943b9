package presence

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A connection is lost if its registration ends while its node cannot announce that.

const (
	// reportInterval is the time between two looks at the lost connections.
	reportInterval = 250 * time.Millisecond
	// maxUnrouted is the number of events about them that are routed at the same time.
	maxUnrouted = 256
)

// Apply implements meta.Observer.
func (a *Announcer) Apply(_ uint64, events []state.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.online == nil {
		return
	}
	for _, e := range events {
		switch e := e.(type) {
		case state.MemberChanged:
			if e.New != nil {
				a.names[e.New.ID] = e.New.Name
			}
		case state.SessionChanged:
			if isOnline(e.Old) {
				delete(a.online, e.Old.ID)
				a.noteIfLost(e.Old, e.New)
			}
			if isOnline(e.New) {
				a.online[e.New.ID] = e.New
			}
		}
	}
}

// Reset implements meta.Observer.
func (a *Announcer) Reset(_ uint64, v *state.View) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.online
	if before == nil {
		return
	}
	a.loadView(v)
	for id, old := range before {
		a.noteIfLost(old, a.online[id])
	}
}

// Quorum implements meta.Observer.
func (*Announcer) Quorum(bool) {}

// loadView replaces the connected sessions by those of v. The caller has locked a.mu.
func (a *Announcer) loadView(v *state.View) {
	for _, m := range v.Members() {
		a.names[m.ID] = m.Name
	}
	a.online = map[message.SessionID]*state.Session{}
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		if isOnline(s) {
			a.online[s.ID] = s
		}
		return true
	})
}

func isOnline(s *state.Session) bool {
	return s != nil && s.IsConnected() && !s.ID.Has(message.BuiltIn)
}

// isSameConnection reports whether now, which may be nil, still has the connection of old.
func isSameConnection(old, now *state.Session) bool { return isOnline(now) && now.Stamp == old.Stamp }

// noteIfLost is called when the connected session old has become now, which may be nil. The caller has locked a.mu.
func (a *Announcer) noteIfLost(old, now *state.Session) {
	if isSameConnection(old, now) {
		return
	}
	if a.hasOwnerEnded(old) || a.isRunning && !a.canReach(old.Owner) {
		a.lost = append(a.lost, old)
	}
}

// hasOwnerEnded reports whether the process that registered s was declared down, or has been replaced.
func (a *Announcer) hasOwnerEnded(s *state.Session) bool {
	m, ok := a.cfg.Metadata.Member(s.Owner)
	if !ok {
		return true
	}
	return m.Incarnation > s.Incarnation || m.Incarnation == s.Incarnation && !m.Up
}

func (a *Announcer) canReach(node message.NodeID) bool {
	return node == a.cfg.Self || a.cfg.IsLinked(node)
}

// isReporter reports whether this node announces a lost connection. That is the job of the first reachable data node other
// than the owner. A restarted owner does it if it is alone, or if the others may never have seen the registration.
func (a *Announcer) isReporter(s *state.Session) bool {
	if s.Owner == a.cfg.Self && s.Epoch.Index >= state.OverlayIndex(0) {
		return true
	}
	for _, m := range a.cfg.Metadata.Members() {
		if m.ID != s.Owner && !m.Witness && a.canReach(m.ID) {
			return m.ID == a.cfg.Self
		}
	}
	return true
}

// connectionKey identifies one connection of a client.
type connectionKey struct {
	id    message.SessionID
	stamp state.Stamp
}

// reports has the lost connections that this node has announced since the metadata last had all registrations.
type reports map[connectionKey]*state.Session

// Run announces lost connections until ctx ends.
func (a *Announcer) Run(ctx context.Context) {
	a.mu.Lock()
	a.isRunning = true
	a.mu.Unlock()
	reported := reports{}
	var revision int64
	for cadence.Sleep(ctx, reportInterval) {
		revision = max(revision+2, time.Now().UnixMilli())
		isComplete := len(reported) > 0 && a.cfg.KnowsAllRegistrations()
		events := a.takeLost(reported, revision)
		if isComplete {
			events, reported = append(events, a.listCorrections(reported, revision+1)...), reports{}
		}
		if a.IsEnabled() {
			a.publishEvents(ctx, events)
		}
	}
}

// takeLost returns the disconnects that this node has to announce, and adds them to reported.
func (a *Announcer) takeLost(reported reports, revision int64) (events []*event) {
	a.mu.Lock()
	lost := a.lost
	a.lost = nil
	a.mu.Unlock()
	for _, s := range lost {
		if key := (connectionKey{s.ID, s.Stamp}); reported[key] == nil && a.isReporter(s) {
			reported[key] = s
			e := a.describeSession(s, revision, "node_down")
			e.DisconnectedAt = time.Now().UnixMilli()
			events = append(events, e)
		}
	}
	return events
}

// listCorrections returns a connect for each reported connection that is still open, because its node was only cut off.
func (a *Announcer) listCorrections(reported reports, revision int64) (events []*event) {
	for _, s := range reported {
		if now, _ := a.cfg.Metadata.Session(s.ID); isSameConnection(s, now) {
			events = append(events, a.describeSession(now, revision, "node_up"))
		}
	}
	return events
}

func (a *Announcer) publishEvents(ctx context.Context, events []*event) {
	for part := range slices.Chunk(events, maxUnrouted) {
		routed := make([]<-chan struct{}, len(part))
		for i, e := range part {
			routed[i] = a.publishEvent(e)
		}
		for _, done := range routed {
			select {
			case <-done:
			case <-ctx.Done():
				return
			}
		}
	}
}
