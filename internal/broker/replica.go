package broker

import (
	"fmt"
	"path/filepath"

	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/standin"
)

// ErrCopyUsed is the ErrReopen of a node that continues from its second copy, because other nodes have used that copy.
var ErrCopyUsed = fmt.Errorf("other nodes have continued from the second copy of the message store: %w", ErrReopen)

// replicasDir is the subdirectory of message_store.directory with the replicas of other nodes.
const replicasDir = "replicas"

func (b *Broker) replicasPath() string {
	return filepath.Join(b.cfg.String("message_store.directory"), replicasDir)
}

// openReplicas creates the parts that copy this node's message store, and that hold the copies of other nodes.
func (b *Broker) openReplicas() (err error) {
	cfg := replica.Config{
		Self: b.id.node, Zone: b.cfg.String("cluster.zone"), Dir: b.replicasPath(),
		FS: b.sys.Disk.FS(), Store: b.store, Metadata: b.meta, Port: b.port, Stalls: &b.stalls, Host: replicaHost{b},
		KeepDamagedBytes: b.cfg.Bytes("disk.max_damaged_bytes"), Metrics: b.metrics, Logger: b.log.With("part", "replica"),
	}
	if b.holder, err = replica.NewHolder(cfg); err != nil {
		return err
	}
	b.replica = replica.NewPrimary(cfg)
	if b.cfg.Enum("message_store.copies") == "2" && b.cfg.Enum("message_store.sync") != "always" {
		b.log.Warn("this node keeps only one copy of its messages, because message_store.copies = 2 requires message_store.sync = always")
	}
	return nil
}

func (b *Broker) openStandIns() {
	b.standIns = standin.New(standin.Config{
		Self: b.id.node, FS: b.sys.Disk.FS(), Meta: b.meta, Port: b.port, Holder: b.holder, Network: b.router, Txns: b.txns, Groups: b.groups,
		Outboxes: b.outboxes, Upgrade: newConverter(b), Budget: b.budget, Clock: b.clock, Losses: b.losses, Logger: b.log.With("part", "replica"),
		ReassignsOnReconnect: b.settings.reassignsOnReconnect, StoreID: uint64(b.store.Lineage().Store),
	})
}

// replicaHost implements replica.Host.
type replicaHost struct{ b *Broker }

func (h replicaHost) Settings() replica.Settings { return h.b.settings.replicaSettings() }
func (h replicaHost) OnSuperseded()              { h.b.runState.fail(ErrCopyUsed) }
func (h replicaHost) OnFetched(isExact bool)     { h.b.onReplicaFetched(isExact) }
func (h replicaHost) OnDiverged(holder string)   { h.b.runState.fail(h.b.divergedStoreError(holder)) }

func (h replicaHost) OnTakeover(replica.Takeover) { h.b.cluster.Failover.OnTakeover() }

func (h replicaHost) RescueTail(tail replica.LostTail) error { return h.b.standIns.RescueTail(tail) }

func (h replicaHost) ConfirmRescue() error { return h.b.standIns.ConfirmRescue() }

// wasWiped reports whether the message store has had a replica, and has not been used with the present metadata.
func (b *Broker) wasWiped() bool {
	return b.id.incarnation == 1 && b.store.Lineage().Copied != 0 || b.replica.HasCrashedUnderOtherID()
}

func (b *Broker) divergedStoreError(holder string) error {
	return fmt.Errorf("the message store in %s is older than its second copy on node %s, but it has messages that the copy may lack. "+
		"To keep the messages of both, run \"mqadmin cluster remove node=%s\" on another node, or force a recovery there if it has no majority. "+
		"Then delete %s, start this node, and join it to the cluster again",
		b.cfg.String("message_store.directory"), holder, b.name, b.id.dir)
}
