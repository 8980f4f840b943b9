package broker

import (
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// delayGate holds delayed messages back while the node cannot route them to all subscribers.
type delayGate struct {
	meta     *meta.Store
	sessions *session.Manager
	cluster  *cluster.Cluster
	runState *runState
}

// mayRelease implements router.Gate. A restore loads delayed messages before their subscribers are complete.
func (g delayGate) mayRelease() (isOpen, allowNetsplit bool) {
	isOpen, allowNetsplit = g.sessions.HandlesPublishes()
	isServing := g.runState.isOpen.Load() && g.cluster.Failover.Phase().ServesClients()
	return isOpen && isServing && g.meta.UnfinishedRestore() == 0 && !g.meta.Stage().HasGivenUpView(), allowNetsplit
}
