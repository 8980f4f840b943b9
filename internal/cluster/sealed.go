package cluster

import (
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// After a planned stop, the holder of the sealed replica delivers this node's messages. If the node starts again and finds no majority,
// it cannot learn which ones are left. It serves its clients, but holds its old jobs and QoS 2 messages back.

// holdsOldMessages reports whether this node has started from a seal, and has not had a majority since.
func (c *Cluster) holdsOldMessages() bool { return c.isSealUnchecked.Load() }

// releaseOldMessages waits for a majority, which a forced recovery also provides. After ReassignAfter the node continues without one,
// as the holder of its replica would.
func (c *Cluster) releaseOldMessages() {
	logHold := sync.OnceFunc(func() {
		c.log.Warn("this node holds its stored jobs and QoS 2 messages back, because other nodes may have delivered them since its stop; "+
			"start those nodes, or lower message_store.reassign_after", "at_most", c.cfg.ReassignAfter())
	})
	for c.AwaitCaughtUp(c.ctx) == nil && c.holdsOldMessages() && time.Since(c.node.Started) < c.cfg.ReassignAfter() {
		if logHold(); !cadence.Sleep(c.ctx, idleCatchUpPoll) {
			return
		}
	}
	c.isSealUnchecked.Store(false)
	if c.AwaitCaughtUp(c.ctx) == nil {
		c.node.AddTask(c.receiver.EndDoubts)
	}
}

// MayHaveSources implements handover.Failover.
func (c *Cluster) MayHaveSources() bool { return c.holdsOldMessages() }

// IsProvisional implements handover.Failover.
func (c *Cluster) IsProvisional() bool { return c.cfg.Meta.Status().Provisional }
