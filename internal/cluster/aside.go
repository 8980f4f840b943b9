package cluster

import "context"

// StepAside asks the members to take over as soon as their links to this node end. Until EndAside, this node behaves as
// one that is catching up: it passes no queued message on, and takes over from nobody.
func (c *Cluster) StepAside(ctx context.Context) {
	c.catchUp.isAside.Store(true)
	c.cfg.Stalls.Record()
	c.announceStop(ctx)
}

// EndAside undoes StepAside.
func (c *Cluster) EndAside() { c.catchUp.isAside.Store(false) }
