package broker

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// shutdownReason is the reason code for MQTT 5 clients that are disconnected at a stop.
const shutdownReason packet.Reason = 0x8B

// drain closes connections and admin calls in the order that disturbs clients least. A planned stop also finishes the open
// exchanges and seals the second copy, so that no message is lost or repeated.
func (b *Broker) drain(isPlanned bool) {
	timeout := b.cfg.Duration("shutdown_timeout")
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	// No new client connects, and the work in progress ends while its connections are still open.
	b.listeners.SuspendAll()
	b.stopSinks(ctx, timeout/6)
	if isPlanned {
		b.finishInline(ctx, timeout/2)
		b.finishExchanges(ctx)
	}
	if err := b.sessions.Shutdown(ctx, shutdownReason, ""); err != nil {
		b.log.Warn("some connections did not close before the shutdown timeout", "error", err)
	}
	_ = b.listeners.Close(ctx)
	if b.extension != nil {
		b.extension.OnStop()
	}

	// The closed connections have left wills, and their jobs have returned to the groups. Both change the store, so they precede the seal.
	b.cluster.FinishWills(ctx)
	b.groups.Stop()
	b.groups.Save()
	if isPlanned && len(b.meta.Members()) > 1 {
		switch err := b.sealStore(ctx, timeout/6); {
		case err == nil:
			b.log.Info("the second copy of the message store is sealed")
		case !errors.Is(err, replica.ErrNoCopy):
			b.log.Warn("could not seal the second copy of the message store, so other nodes handle this stop like a crash", "reason", err)
		}
	}
	if isPlanned {
		markIfUnused(b.id, b.cfg, b.meta, b.log)
	}

	// The node needs its lease for as long as it serves a client, so it resigns only now. Operators can watch the stop until its end.
	if err := b.meta.Resign(ctx); err != nil && !b.runState.hasLeft() {
		b.log.Warn("cannot notify the cluster of this shutdown; the other nodes will pause briefly until they notice that this node is down", "error", err)
	}
	b.adminServers.direct.Shutdown(ctx)
	b.adminServers.http.Shutdown(ctx)
}

// finishTimeout is the time that clients get for their open exchanges, at a stop and at every other planned end of their connections.
func (b *Broker) finishTimeout() time.Duration { return b.cfg.Duration("shutdown_timeout") / 3 }

// finishExchanges counts the announcement to the other nodes against the time limit, so that enough time is left for the seal.
func (b *Broker) finishExchanges(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, b.finishTimeout())
	defer cancel()
	b.sessions.Finish(ctx, session.WholeNode, shutdownReason, "")
}

// sealStore brings the links to rest and seals the store. The waits before the seal each get the time limit, so that
// none of them can prevent it.
func (b *Broker) sealStore(ctx context.Context, limit time.Duration) error {
	catchingUp, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	notCurrent := b.replica.AwaitCurrent(catchingUp)

	resting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := b.cluster.Failover.StopExchanging(resting); err != nil {
		b.log.Warn("some messages between this node and others were still unanswered at the shutdown", "error", err)
	}
	b.groups.Save()
	b.outboxes.Stop()
	if notCurrent != nil {
		return notCurrent
	}
	b.queues.SaveChanges()
	return b.replica.Seal(ctx)
}
