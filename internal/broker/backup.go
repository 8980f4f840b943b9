package broker

import (
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/backup"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
)

// openBackups creates the node's part in backups and restores.
func (b *Broker) openBackups() error {
	b.backups = backup.New(backup.Config{
		Clock: b.clock,
		Self:  b.id.node, Version: version.String(), Meta: b.meta, Port: b.port, Store: b.store, Queues: b.queues, Copies: b.holder,
		QueueOptions: func() queue.Options { return b.settings.load().Options }, Reconciled: b.cluster.Reconciled(),
		FS: b.sys.Disk.FS(), Dir: b.cfg.String("data_dir"), MinFreeBytes: b.cfg.Bytes("message_store.min_free_space"),
		Groups: b.groups, Policy: func() string { return string(b.settings.routing.Load().Policy) },
		Upgrade: b.upgrader.newConverter(b.meta), Logger: b.log.With("part", "backup"),
	})
	return nil
}
