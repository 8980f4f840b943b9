package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// This file handles data directories that were copied: onto a second machine, or back from a backup.

// ErrReopen is returned by Run if the node has to be opened and run again, which may happen in the same process.
var ErrReopen = errors.New("the broker must restart")

// restoredFile is in the metadata directory of an old copy until its next start has recorded the loss.
const restoredFile = "restored"

// copyCheckTimeout limits the search for the original at a former address, where usually nothing answers.
const copyCheckTimeout = 2 * time.Second

// restoration handles data that is older than the cluster expects, because it was restored or repaired.
type restoration struct {
	log      *logging.Logger
	id       *identity
	name     string
	runState *runState
}

// checkNotCopy refuses the start of a member with a new address if the member still runs at its former one. The
// other members would refuse it too, but it could serve clients until then.
func checkNotCopy(port *peer.Port, metadata *meta.Store, self message.NodeID, address string) error {
	own, ok := metadata.Member(self)
	if !ok || own.Address == address || len(metadata.Members()) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), copyCheckTimeout)
	defer cancel()
	return port.CheckNotCopy(ctx, own.Address)
}

// onMetadataFailed ends the broker. An old copy of the data gets an unused incarnation for its next start. It cannot
// continue without one, because the ids of its messages and the sequences of its frames contain the incarnation.
func (r *restoration) onMetadataFailed(err error) {
	if errors.Is(err, pebbledb.ErrDamaged) {
		r.runState.reopenForRepair(err)
		return
	}
	if old, ok := errors.AsType[*meta.OldCopyError](err); ok {
		failed := errors.Join(r.id.write(restoredFile, "old copy"), r.id.writeIncarnation(old.Incarnation))
		err = fmt.Errorf("%w: %w", old, cmp.Or(failed, ErrReopen))
	}
	r.runState.fail(err)
}

// forgetStalePacketIDs prepares the message store of an old copy.
func (r *restoration) forgetStalePacketIDs(store *msgstore.Store) error {
	if !atomicfile.Exists(r.id.fs, filepath.Join(r.id.dir, restoredFile)) {
		return nil
	}
	if err := store.ForgetInbound(); err != nil {
		return fmt.Errorf("could not delete the outdated packet identifiers in the restored message store: %w", err)
	}
	return nil
}

// record records that the messages are lost which were queued on this node after its data was copied.
func (r *restoration) record(ctx context.Context, c *cluster.Cluster, primary *replica.Primary) {
	path := filepath.Join(r.id.dir, restoredFile)
	if !atomicfile.Exists(r.id.fs, path) {
		return
	}
	select {
	case <-c.Reconciled():
	case <-ctx.Done():
		return
	}
	if primary.AwaitChecked(ctx) != nil || primary.IsRecovering() { // the file is needed again at the next start
		return
	}
	c.Membership.Remover.RecordLostQueues(r.id.node, r.name)
	if err := r.id.fs.Remove(path); err != nil {
		r.log.Warn("could not delete the file that marks the data directory as restored; the next start will report the restore again", "error", err)
	}
}

// markLoss makes record report a loss, also if the process ends before.
func (r *restoration) markLoss() error { return r.id.write(restoredFile, "damaged") }
