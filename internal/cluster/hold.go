package cluster

import "time"

// DescribeHold explains why this node holds jobs back; see HoldJobs. holder is the name of the node whose report it waits for, or "".
// until is the time at which it stops waiting, or zero if it waits for as long as that node is a member.
func (c *Cluster) DescribeHold() (holder string, until time.Time) {
	r, _ := c.cfg.Meta.Replica(c.cfg.Self)
	if m, ok := c.cfg.Meta.Member(r.Holder); ok {
		holder = m.Name
	}
	if r.MayGoAlone && c.holdsOldMessages() {
		until = c.node.Started.Add(c.cfg.ReassignAfter())
	}
	return holder, until
}
