package state

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Errors of commands during the restore of a backup.
var (
	// ErrRestoring: a client cannot register a session before the restore has finished.
	ErrRestoring = errors.New("the restore of a backup has not finished")
	// ErrHasSessions: a restore cannot begin in a cluster that has sessions of clients.
	ErrHasSessions = errors.New("the cluster has sessions")
	// ErrRestoreReplaced: the command belongs to a restore that another one has replaced.
	ErrRestoreReplaced = errors.New("a newer restore of a backup has replaced this restore")
)

// UnfinishedRestore returns the id of the restore that is running or was interrupted, or 0.
func (v *View) UnfinishedRestore() uint64 { return v.restore }

// RestoredFile returns the SHA-256 of the file that the last restore loaded. It is empty unless that restore was completed.
func (v *View) RestoredFile() []byte { return v.restoredFile }

// ClientSessions calls fn for each session that does not belong to a bridge, until it returns false.
func (v *View) ClientSessions(fn func(*Session) bool) {
	v.sessions.Scan(func(_ string, s *Session) bool { return s.ID.Has(message.Configured) || fn(s) })
}

// SessionsAgainstRestore calls fn for each session that prevents a restore, until it returns false. Sinks and other built-in members
// start by themselves and keep nothing, so a restore ends their sessions instead. Earlier releases apply the log without that exception.
func (v *View) SessionsAgainstRestore(fn func(*Session) bool) {
	endsWorkers := v.level >= LevelV08
	v.ClientSessions(func(s *Session) bool { return endsWorkers && s.ID.Has(message.BuiltIn) || fn(s) })
}

// setRestore begins or finishes a restore. A new restore replaces an unfinished one, whose sessions it then has to delete.
func (s *State) setRestore(r *metapb.SetRestore) Result {
	switch {
	case r.GetFinished() && r.GetId() != s.restore:
		return Result{Err: ErrRestoreReplaced}
	case r.GetFinished():
		s.restore, s.restoredFile = 0, r.GetFileHash()
		return Result{}
	case s.restore == 0:
		for range s.SessionsAgainstRestore {
			return Result{Err: ErrHasSessions}
		}
	}
	s.restore, s.restoredFile = r.GetId(), nil
	return Result{}
}

// isRefusedByRestore reports whether a Register command has to wait for the end of a restore. A registration that was
// answered without a quorum cannot be refused any more. One with a condition moves a session away from a node that
// leaves, which may be necessary before the restore can be repeated.
func (s *State) isRefusedByRestore(c *metapb.Command, id message.SessionID) bool {
	return s.restore != 0 && !id.Has(message.Configured) && !s.isOverlayMerge(c) && c.GetRegister().GetIfEpoch() == nil
}

// The remaining functions are only for the repair of a cluster of one, whose log has lost entries.

// BridgeGap prepares the state to accept a command although earlier commands of its origin are missing.
func (s *State) BridgeGap(c *metapb.Command, self Member) {
	s.ensureMember(self)
	node := message.NodeID(c.GetOrigin())
	if o, _ := s.origins.Get(node); c.GetSequence() > 1 && c.GetIncarnation() >= o.Incarnation {
		if c.GetIncarnation() > o.Incarnation {
			o.Incarnation, o.Sequence = c.GetIncarnation(), 0
		}
		o.Sequence = max(o.Sequence, c.GetSequence()-1)
		s.origins.Set(node, o)
	}
}

// RenewCluster gives the state a new cluster id and deletes its sessions, which may lack changes. The node then registers
// the sessions in its message store again. With the former id it would delete those that the state does not have.
func (s *State) RenewCluster(id message.ClusterID, self Member) {
	s.ensureMember(self)
	s.Copy().Sessions(message.SessionID{}, func(session *Session) bool {
		s.removeSession(session, session.Stamp)
		return true
	})
	s.cluster = id
	s.TakeEvents()
}

// ensureMember replaces the lost commands that have created the cluster or added the node.
func (s *State) ensureMember(self Member) {
	if _, ok := s.members.Get(self.ID); ok {
		return
	}
	c := &metapb.Command{Origin: uint64(self.ID)}
	s.bootstrap(c, &metapb.Bootstrap{Cluster: 1, Level: self.Level, Member: MemberToPB(&self)})
	s.putMember(c, MemberToPB(&self))
}
