package broker

import (
	"context"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/legacy/upgrade"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// openDelivery opens the outboxes and the shared groups, and connects them to the queues and the router.
func (b *Broker) openDelivery() (err error) {
	b.outboxes, err = outbox.New(outbox.Config{
		Txns: b.txns, Store: b.store, Network: b.router, Budget: b.budget, MaxBytes: spoolLimit(b.cfg, b.sys.Disk.FS()),
		OnJobUndelivered: func(tx *txn.Tx, kind outbox.Kind, job *msgstore.Stored, mayHaveArrived bool) {
			b.groups.OnUndelivered(tx, kind, job, mayHaveArrived)
		},
		IsEmptyingReplica: func(node message.NodeID) bool { return b.cluster.IsEmptyingReplica(node) },
		Drops:             b.dropsWhenSpoolIsFull,
		Losses:            b.losses, Metrics: b.metrics, Logger: b.log.With("part", "spool"),
	})
	if err != nil {
		return err
	}
	b.groups, err = group.New(group.Config{
		Self: b.id.node, Txns: b.txns, Store: b.store, Queues: b.queues, Outboxes: b.outboxes, Cluster: b.router, Budget: b.budget,
		Limits:           func() queue.Options { return b.settings.load().Options },
		Settings:         func() group.Settings { return b.routing.Load().Groups },
		OnlineOnlyTopic:  b.onlineOnly.match,
		AreAllUpgraded:   b.meta.SupportsRetries,
		OnDispatched:     b.sys.OnDispatched,
		OnRefused:        b.sys.OnRefused,
		ListNodes:        func() []message.NodeID { return b.cluster.ListPartitionNodes() },
		OnForeignSettled: func(node message.NodeID, id ticket.ID) { b.standIns.Settle(node, id) },
		Losses:           b.losses, Metrics: b.metrics, Logger: b.log.With("part", "group"),
	})
	if err != nil {
		return err
	}
	b.queues.SetGroups(b.groups)
	b.router.Attach(b.outboxes, b.groups)
	b.remnants, err = upgrade.OpenRemnants(b.store, b.queues, b.groups)
	return err
}

func (b *Broker) dropsWhenSpoolIsFull() bool {
	return b.live.Config().Enum("cluster_spool_full") == "drop"
}

// runDelivery sends the outboxes and dispatches the jobs until ctx ends. It first waits for a batch, because the store may still have to
// drop the last writes of the previous process.
func (b *Broker) runDelivery(ctx context.Context) {
	if !cadence.Await(ctx, 100*time.Millisecond, func() bool { return b.txns.Flush(ctx) == nil }) {
		return
	}
	var running sync.WaitGroup
	running.Go(func() { b.outboxes.Run(ctx) })
	running.Go(func() { b.router.AnnounceFullQueues(ctx) })
	b.groups.Run(ctx)
	running.Wait()
}

// lateCluster gives the router the cluster, which is created after it.
type lateCluster struct{ b *Broker }

func (l lateCluster) HasCurrentView() bool { return l.b.cluster.HasCurrentView() }

func (l lateCluster) IsStarting() bool                       { return l.b.cluster.IsStarting() }
func (l lateCluster) KnowsAllMembers() bool                  { return l.b.cluster.KnowsAllMembers() }
func (l lateCluster) CanDispatchTo(node message.NodeID) bool { return l.b.cluster.CanDispatchTo(node) }
