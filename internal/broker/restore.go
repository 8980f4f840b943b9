package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// This file handles data directories that were copied: onto a second machine, or back from a backup.

// ErrReopen is returned by Run if the node has to be opened and run again, which may happen in the same process.
var ErrReopen = errors.New("the broker must restart")

// restoredFile is in the metadata directory of an old copy until its next start has recorded the loss.
const restoredFile = "restored"

// copyCheckTimeout limits the search for the original at a former address, where usually nothing answers.
const copyCheckTimeout = 2 * time.Second

// checkNotCopy refuses the start of a member with a new address if the member still runs at its former one. The
// other members would refuse it too, but it could serve clients until then.
func (b *Broker) checkNotCopy() error {
	own, ok := b.meta.Member(b.id.node)
	if !ok || own.Address == b.address || len(b.meta.Members()) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), copyCheckTimeout)
	defer cancel()
	return b.port.CheckNotCopy(ctx, own.Address)
}

// onMetadataFailed ends the broker. An old copy of the data gets an unused incarnation for its next start. It cannot
// continue without one, because the ids of its messages and the sequences of its frames contain the incarnation.
func (b *Broker) onMetadataFailed(err error) {
	if errors.Is(err, pebbledb.ErrDamaged) {
		b.runState.reopenForRepair(err)
		return
	}
	if old, ok := errors.AsType[*meta.OldCopyError](err); ok {
		failed := errors.Join(b.id.write(restoredFile, "old copy"), b.id.writeIncarnation(old.Incarnation))
		err = fmt.Errorf("%w: %w", old, cmp.Or(failed, ErrReopen))
	}
	b.runState.fail(err)
}

// onReplicaFetched ends the broker, whose next start replaces the message store with its second copy.
func (b *Broker) onReplicaFetched(isExact bool) {
	var failed error
	if b.store.NeedsRepair() { // the repair finds out whether anything is lost
		failed = b.store.AllowRepair(isExact)
	} else if !isExact {
		failed = b.id.write(restoredFile, "old copy")
	}
	b.runState.fail(fmt.Errorf("the message store was damaged, empty or older than its second copy: %w", cmp.Or(failed, ErrReopen)))
}

// forgetStalePacketIDs prepares the message store of an old copy.
func (b *Broker) forgetStalePacketIDs() error {
	if !atomicfile.Exists(b.id.fs, filepath.Join(b.id.dir, restoredFile)) {
		return nil
	}
	if err := b.store.ForgetInbound(); err != nil {
		return fmt.Errorf("could not delete the outdated packet identifiers in the restored message store: %w", err)
	}
	return nil
}

// recordRestore records that the messages are lost which were queued on this node after its data was copied.
func (b *Broker) recordRestore(ctx context.Context) {
	path := filepath.Join(b.id.dir, restoredFile)
	if !atomicfile.Exists(b.id.fs, path) {
		return
	}
	select {
	case <-b.cluster.Reconciled():
	case <-ctx.Done():
		return
	}
	if b.replica.AwaitChecked(ctx) != nil || b.replica.IsRecovering() { // the file is needed again at the next start
		return
	}
	b.members.Remover.RecordLostQueues(b.id.node, b.name)
	if err := b.id.fs.Remove(path); err != nil {
		b.log.Warn("could not delete the file that marks the data directory as restored; the next start will report the restore again", "error", err)
	}
}
