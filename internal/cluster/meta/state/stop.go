package state

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// StopHolder returns the member that has reserved the right to stop, if there is one.
func (v *View) StopHolder() (*Member, bool) { return v.members.Get(v.stopHolder) }

// reserveStop grants or ends the reservation of the proposing node. It has no effect while another member holds one.
func (s *State) reserveStop(c *metapb.Command) {
	node := message.NodeID(c.GetOrigin())
	switch holder, isReserved := s.StopHolder(); {
	case isReserved && holder.ID != node:
	case c.GetReserveStop().GetRelease():
		s.stopHolder = 0
	default:
		s.stopHolder = node
	}
}
