package failover

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file moves the sessions of a member that is down. A client that reconnects needs none of it, because its new owner
// fetches the queue by itself.

// adoption is the progress of the moves during one outage.
type adoption struct {
	// workers are the durable sessions in shared groups that the member still owns. They are valid if isListed is set.
	workers  []*state.Session
	isListed bool
	// isComplete: all durable sessions have moved.
	isComplete bool
}

func (o *outage) moveSessions(m *state.Member, move phase.Move) {
	if move == phase.MoveNone || o.adoption.isComplete || !o.HasReplica(o.node) {
		return
	}
	sessions := o.selectSessions(move)
	if len(sessions) > 0 {
		o.cfg.Log.Warn("moving sessions of a node that is down to other nodes", "node", m.Name, "sessions", len(sessions))
	}
	err := o.cfg.Sessions.MoveOffline(o.cfg.Context(), sessions)
	if err != nil && o.cfg.Context().Err() == nil {
		o.cfg.Log.Warn("could not move all sessions of a node that is down; retrying", "node", m.Name, "error", err)
	}
	o.adoption.isComplete = err == nil && move == phase.MoveAll
}

func (o *outage) selectSessions(move phase.Move) []*state.Session {
	switch move {
	case phase.MoveWantedWorkers:
		if !o.isTakenOver { // they would move without their jobs
			return nil
		}
		return slices.DeleteFunc(o.listWorkers(), func(s *state.Session) bool { return !o.hasOnlinePartner(s.ID) })
	case phase.MoveOfflineWorkers:
		return slices.DeleteFunc(o.listWorkers(), func(s *state.Session) bool { return s.Absence == state.AbsenceOwnerDown })
	case phase.MoveWorkers:
		return o.listWorkers()
	default:
		return o.cfg.FindSessions(o.ownsDurable)
	}
}

func (o *outage) ownsDurable(s *state.Session) bool { return s.Owner == o.node && s.Durable }

// listWorkers returns a copy of adoption.workers. Only its first call reads all sessions.
func (o *outage) listWorkers() []*state.Session {
	a := &o.adoption
	if !a.isListed {
		a.isListed = true
		a.workers = o.cfg.FindSessions(func(s *state.Session) bool {
			return o.ownsDurable(s) && slices.ContainsFunc(o.cfg.Meta.Subscriptions(s.ID), isShared)
		})
	}
	a.workers = slices.DeleteFunc(a.workers, func(s *state.Session) bool {
		now, ok := o.cfg.Meta.Session(s.ID)
		return !ok || now.Owner != o.node
	})
	return slices.Clone(a.workers)
}

func isShared(s message.Subscription) bool { return topic.IsShared(s.Filter) }

// hasOnlinePartner reports whether another member of one of a session's shared groups is online.
func (f *Failover) hasOnlinePartner(id message.SessionID) bool {
	return slices.ContainsFunc(f.cfg.Meta.Subscriptions(id), func(s message.Subscription) bool {
		group, filter, ok := topic.SplitShare(s.Filter)
		return ok && f.cfg.Groups.HasOtherOnline(id, group, filter)
	})
}

// hasWorkers reports whether any shared group has a member.
func (f *Failover) hasWorkers() bool {
	for range f.cfg.Meta.View().SharedMembers {
		return true
	}
	return false
}
