package cluster

import (
	"context"
	"maps"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file decides whether an offline session has expired, for the cases that the timer of its owner does not cover.
// The metadata has only the owner's wall clock at the disconnect. That clock may have been wrong, and so may this
// node's. So a session counts as expired only if every available measure says so.

const (
	// clockTolerance is the difference between two clocks that is ignored. It also covers the time for a commit.
	clockTolerance = 2 * time.Second
	// clockTimeout limits the wait for the clock of another node.
	clockTimeout = time.Second
)

// readSteadyClock returns the time of a clock that was equal to the wall clock when the process began, and is never set.
// The result has no monotonic reading, like the times in the metadata.
func readSteadyClock() time.Time { return monotonic.Now().Time().Round(0) }

// absences measures how long sessions have been offline with the steady clock.
type absences struct {
	mu sync.Mutex
	// corrected has the sessions whose OfflineSince differed from the steady clock when this node learned of it. It is
	// empty while all clocks are right.
	corrected map[message.SessionID]correction
}

// correction is the time on the steady clock that corresponds to an OfflineSince.
type correction struct {
	offlineSince int64
	steady       time.Time
}

// noteDisconnect is called when a session has just gone offline.
func (a *absences) noteDisconnect(s *state.Session, steadyNow time.Time) {
	if s.Expiry == message.NeverExpires || steadyNow.Sub(time.UnixMilli(s.OfflineSince)).Abs() <= clockTolerance {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.corrected == nil {
		a.corrected = map[message.SessionID]correction{}
	}
	a.corrected[s.ID] = correction{offlineSince: s.OfflineSince, steady: steadyNow}
}

// findStart returns the time on the steady clock since which a session has been offline.
func (a *absences) findStart(s *state.Session) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c, ok := a.corrected[s.ID]; ok && c.offlineSince == s.OfflineSince {
		return c.steady
	}
	return time.UnixMilli(s.OfflineSince)
}

// prune forgets the absences that have ended.
func (a *absences) prune(find func(message.SessionID) (*state.Session, bool)) {
	a.mu.Lock()
	known := maps.Clone(a.corrected) // find takes locks that the caller of noteDisconnect may hold
	a.mu.Unlock()
	for id, c := range known {
		if s, ok := find(id); !ok || s.OfflineSince != c.offlineSince {
			a.forget(id, c)
		}
	}
}

// forget removes a correction, unless a later one has replaced it.
func (a *absences) forget(id message.SessionID, c correction) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.corrected[id] == c {
		delete(a.corrected, id)
	}
}

// observeAbsence notes the time at which a session goes offline. A node that is catching up applies old changes, whose
// arrival says nothing about their age.
func (c *Cluster) observeAbsence(e state.SessionChanged) {
	if e.Old == nil || e.New == nil || e.New.IsConnected() {
		return
	}
	if e.New.OfflineSince != e.Old.OfflineSince && !c.IsCatchingUp() {
		c.absences.noteDisconnect(e.New, c.readSteadyClock())
	}
}

// isOverdue reports whether a session that went offline at since has outlasted its expiry.
func isOverdue(s *state.Session, since, now time.Time) bool {
	return s.Durable && !s.IsConnected() && s.Expiry != message.NeverExpires && now.Sub(since) > time.Duration(s.Expiry)*time.Second
}

// isExpired reports whether a session has been offline for longer than its expiry. It may ask the owner for its clock.
func (c *Cluster) isExpired(ctx context.Context, s *state.Session) bool {
	recorded := time.UnixMilli(s.OfflineSince)
	if s.Absence == state.AbsenceOwnerDown || !isOverdue(s, recorded, time.Now()) { // an isolated owner may still have the client
		return false
	}
	isConfirmed := isOverdue(s, c.absences.findStart(s), c.readSteadyClock())
	if isConfirmed {
		ownerNow, isKnown := c.readClockOf(ctx, s.Owner)
		isConfirmed = !isKnown || isOverdue(s, recorded, ownerNow.Add(clockTolerance))
	}
	if !isConfirmed {
		c.clockWarnings.Do(func() {
			c.log.Warn("keeping a session that has expired according to this node's clock, because a clock seems to have been set "+
				"or to differ between nodes; mqadmin doctor compares the clocks", "client", s.ID.String(), "owner", c.nameOf(s.Owner))
		})
	}
	return isConfirmed
}

// readClockOf returns the wall clock of another node, if that node answers.
func (c *Cluster) readClockOf(ctx context.Context, node message.NodeID) (now time.Time, isKnown bool) {
	if node == c.cfg.Self || !c.cfg.Port.IsUp(node) {
		return time.Time{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	pong, err := pb.NewNodeServiceClient(memberConn{c.cfg.Port, node}).PingNode(ctx, &pb.PingNodeRequest{})
	return pong.GetTime().AsTime(), err == nil && pong.GetTime() != nil
}
