package broker

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/config"
)

const emptyPoll = 20 * time.Millisecond

// emptyWait is the start of a node that has neither data nor seeds, but is meant for a cluster. It may be a member that has lost its
// disk. As a cluster of one it would know no subscription, and so would acknowledge and discard every message.
type emptyWait struct{ b *Broker }

func (w emptyWait) isDue() bool {
	cfg := w.b.cfg
	isForCluster := cfg.IsSet(config.CookieKey) && len(w.b.clusterPorts) > 0
	return isForCluster && len(seeds(cfg)) == 0 && !cfg.IsWitness() && w.isUndecided()
}

// isUndecided is false once the node has a cluster or data, or has learned that it was a member.
func (w emptyWait) isUndecided() bool {
	return isUnused(w.b.meta.View()) && !w.b.members.NewDisk.RefusesClients()
}

// run gives the members of such a cluster time to dial this node. A certificate of "broker init" shows that the cluster exists, so the
// node then waits until it has joined.
func (w emptyWait) run(ctx context.Context, serving func(string)) error {
	b, waiting := w.b, ctx
	if setup.HasOwnCertificate(b.cfg.String("admin.certfile")) {
		b.log.Warn("this node does not accept clients yet", "reason", emptyReason, "help", emptyHelp)
		serving("broker waits: node " + b.name + " accepts no clients. " + emptyReason + ". " + emptyHelp)
	} else {
		var cancel context.CancelFunc
		waiting, cancel = context.WithDeadline(ctx, b.started.Add(b.cfg.Duration("cluster.startup_wait")))
		defer cancel()
	}
	cadence.Await(waiting, emptyPoll, func() bool { return !w.isUndecided() })
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it is being stopped
	}
	b.replica.ExpectClients()
	return b.openAfterWait(ctx, serving)
}

const (
	emptyReason = "It has a certificate from broker init, but neither data nor cluster.seeds"
	emptyHelp   = "Put all nodes into cluster.seeds and restart it, or run: mqadmin cluster join discovery-node=<node>"
)
