package broker

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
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

// checkMemberVersions refuses the start while a member runs a release that is too old for a rolling upgrade. The two could not
// connect, so each side might serve the sessions of the other. The check precedes the conversion of the message store, so that the
// operator can go back to the release that ran here before.
//
// A member that does not answer cannot prevent the start, because it may be lost. If it returns, the handshake refuses it.
func checkMemberVersions(b *Broker) error {
	if b.meta.View().Level() >= state.LevelOfPreviousRelease {
		return nil
	}
	var asking errgroup.Group
	for _, m := range b.meta.Members() {
		if m.ID == b.id.node {
			continue
		}
		asking.Go(func() error {
			_, err := b.port.Greet(context.Background(), m.Address)
			other, isTooOld := peer.FindOldNode(err)
			if !isTooOld || other.Node != m.ID {
				return nil
			}
			return fmt.Errorf("this node cannot start, because member %s runs version %s, which is too old for a rolling upgrade: "+
				"first upgrade each node to release %s, or stop all nodes and upgrade them together", other.Name, other.Version, peer.PreviousRelease)
		})
	}
	return asking.Wait()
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
