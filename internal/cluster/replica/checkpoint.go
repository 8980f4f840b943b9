package replica

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Checkpoint copies the replica of a node's store to a directory that can be opened as a message store, and that the caller
// deletes. Unlike Freeze, it does not end the log of the replica. It returns ErrNoReplica for the replica of another store.
func (h *Holder) Checkpoint(node message.NodeID, store uint64) (dir string, err error) {
	dir = temporaryPath(&h.cfg, "backup")
	return dir, h.use(node, func(r *held) error {
		defer lock(r.disk)()
		if err := r.open(); err != nil {
			return err
		}
		if uint64(r.replica.Store()) != store {
			return ErrNoReplica
		}
		if err := r.replica.Checkpoint(dir); err != nil {
			return errors.Join(err, h.cfg.FS.RemoveAll(dir))
		}
		return nil
	})
}
