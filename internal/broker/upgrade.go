package broker

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/legacy/formerlog"
	"github.com/mqadmin/mqadmin/internal/legacy/upgrade"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// convertMetadataLogs converts the Raft logs of the first release.
func convertMetadataLogs(b *Broker) error {
	return meta.ConvertLogs(b.id.dir, func(old, converted string) error {
		return formerlog.Convert(b.sys.Disk.FS(), old, converted, b.log.With("part", "raft"))
	})
}

// newConverter returns the function that converts the message store of a node, or a checkpoint of its replica, to the present format.
func newConverter(b *Broker) func(*msgstore.Store, message.NodeID) error {
	return func(store *msgstore.Store, node message.NodeID) error {
		cfg := upgrade.Config{
			Store: store, Node: node, Metadata: b.meta.View(), Policy: b.live.Config().Enum("shared_subscription_policy"),
			Logger: b.log.With("part", "msgstore"),
		}
		if node == b.id.node {
			cfg.Losses = b.losses
			cfg.OnProgress = func() { b.waiting("still converting the message store") } // extends the startup timeout
		}
		return upgrade.Convert(cfg)
	}
}

// openOldStates opens the metadata before the queues, because the conversion of the message store needs it.
func openOldStates(b *Broker) error {
	if err := b.openMetadata(); err != nil {
		return err
	}
	b.waiting("converting the message store to the format of this version")
	if err := newConverter(b)(b.store, b.id.node); err != nil {
		return err
	}
	return b.openQueues()
}
