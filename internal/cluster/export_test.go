package cluster

import (
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

const (
	TakenOver      = takenOver
	Administrative = administrative
)

func (c *Cluster) Reconcile()                        { c.reconcile() }
func (c *Cluster) Receiver() *handover.Receiver      { return c.receiver }
func (c *Cluster) DeleteMovedQueue(s *state.Session) { c.deleteMovedQueue(s) }
