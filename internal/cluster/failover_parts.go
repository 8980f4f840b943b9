package cluster

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// failoverParts answers the questions that other packages have about stops, takeovers and returns.
type failoverParts struct{ c *Cluster }

func (f failoverParts) KnowsAllRegistrations() bool       { return f.c.knowsAllRegistrations() }
func (f failoverParts) IsSurvivor() bool                  { return f.c.isSurvivor() }
func (f failoverParts) HoldsOldMessages() bool            { return f.c.holdsOldMessages() }
func (f failoverParts) HasEnded(node message.NodeID) bool { return f.c.hasEnded(node) }
