package broker

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/standin"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ErrCopyUsed is the ErrReopen of a node that continues from its second copy, because other nodes have used that copy.
var ErrCopyUsed = fmt.Errorf("other nodes have continued from the second copy of the message store: %w", ErrReopen)

// replicasDir is the subdirectory of message_store.directory with the replicas of other nodes.
const replicasDir = "replicas"

func replicasPath(cfg *config.Config) string {
	return filepath.Join(cfg.String("message_store.directory"), replicasDir)
}

// openReplicas creates the parts that copy this node's message store, and that hold the copies of other nodes.
func (b *Broker) openReplicas() (err error) {
	host := replicaHost{
		cfg: b.cfg, id: b.id, name: b.name, store: b.store, runState: b.runState, settings: b.settings,
		onTakeover: func() { b.cluster.Failover.OnTakeover() }, findStandIns: func() *standin.Service { return b.standIns },
	}
	cfg := replica.Config{
		Self: b.id.node, Zone: b.cfg.String("cluster.zone"), Dir: replicasPath(b.cfg),
		FS: b.sys.Disk.FS(), Store: b.store, Metadata: b.meta, Port: b.port, Bodies: &b.bodies, Stalls: &b.stalls, Host: host,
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
		Outboxes: b.outboxes, Upgrade: b.upgrader.newConverter(b.meta),
		Budget: b.budget, Clock: b.clock, Losses: b.losses, Logger: b.log.With("part", "replica"),
		ReassignsOnReconnect: b.settings.reassignsOnReconnect, HasOutlived: b.replica.HasOutlived, StoreID: uint64(b.store.Lineage().Store),
	})
}

// replicaHost implements replica.Host.
type replicaHost struct {
	cfg      *config.Config
	id       *identity
	name     string
	store    *msgstore.Store
	runState *runState
	settings *liveSettings
	// The cluster and the stand-ins are created after the replicas.
	onTakeover   func()
	findStandIns func() *standin.Service
}

func (h replicaHost) Settings() replica.Settings { return h.settings.replicaSettings() }
func (h replicaHost) OnSuperseded()              { h.runState.fail(ErrCopyUsed) }
func (h replicaHost) OnDiverged(holder string)   { h.runState.fail(h.divergedStoreError(holder)) }

func (h replicaHost) OnTakeover(replica.Takeover) { h.onTakeover() }

func (h replicaHost) RescueTail(tail replica.LostTail) error {
	return h.findStandIns().RescueTail(tail)
}

func (h replicaHost) ConfirmRescue() error { return h.findStandIns().ConfirmRescue() }

// wasWiped reports whether the message store has had a replica, and has not been used with the present metadata.
func wasWiped(id *identity, store *msgstore.Store, primary *replica.Primary) bool {
	return id.incarnation == 1 && store.Lineage().Copied != 0 || primary.HasCrashedUnderOtherID()
}

func (h replicaHost) divergedStoreError(holder string) error {
	return fmt.Errorf("the message store in %s is older than its second copy on node %s, but it has messages that the copy may lack. "+
		"To keep the messages of both, run \"mqadmin cluster remove node=%s\" on another node, or force a recovery there if it has no majority. "+
		"Then delete %s, start this node, and join it to the cluster again",
		h.cfg.String("message_store.directory"), holder, h.name, h.id.dir)
}

// OnFetched ends the broker, whose next start replaces the message store with its second copy.
func (h replicaHost) OnFetched(isExact bool) {
	var failed error
	if h.store.NeedsRepair() { // the repair finds out whether anything is lost
		failed = h.store.AllowRepair(isExact)
	} else if !isExact {
		failed = h.id.write(restoredFile, "old copy")
	}
	h.runState.fail(fmt.Errorf("the message store was damaged, empty or older than its second copy: %w", cmp.Or(failed, ErrReopen)))
}
