package state

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
