package broker

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/config"
)

const emptyPoll = 20 * time.Millisecond

// mayHaveLostDisk reports whether the node has neither data nor seeds, but is meant for a cluster. It may be a member that has lost its
// disk. As a cluster of one it would know no subscription, and so would acknowledge and discard every message.
func (s *startup) mayHaveLostDisk() bool {
	cfg := s.cfg
	isForCluster := cfg.IsSet(config.CookieKey) && s.hasClusterPort
	return isForCluster && len(seeds(cfg)) == 0 && !cfg.IsWitness() && s.isUndecided()
}

// isUndecided is false once the node has a cluster or data, or has learned that it was a member.
func (s *startup) isUndecided() bool {
	return isUnused(s.meta.View()) && !s.members.NewDisk.RefusesClients()
}

// awaitFormerCluster gives the members of such a cluster time to dial this node. A certificate of "broker init" shows that the cluster
// exists, so the node then waits until it has joined.
func (s *startup) awaitFormerCluster(ctx context.Context, serving func(string)) error {
	waiting := ctx
	if setup.HasOwnCertificate(s.cfg.String("admin.certfile")) {
		s.log.Warn("this node does not accept clients yet", "reason", emptyReason, "help", emptyHelp)
		serving("broker waits: node " + s.name + " accepts no clients. " + emptyReason + ". " + emptyHelp)
	} else {
		var cancel context.CancelFunc
		waiting, cancel = context.WithDeadline(ctx, s.started.Add(s.cfg.Duration("cluster.startup_wait")))
		defer cancel()
	}
	cadence.Await(waiting, emptyPoll, func() bool { return !s.isUndecided() })
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it is being stopped
	}
	s.replica.ExpectClients()
	return s.openAfterWait(ctx, serving)
}

const (
	emptyReason = "It has a certificate from broker init, but neither data nor cluster.seeds"
	emptyHelp   = "Put all nodes into cluster.seeds and restart it, or run: mqadmin cluster join discovery-node=<node>"
)
