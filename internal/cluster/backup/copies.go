package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file lets the second copy of an unreachable member take that member's place in a partial backup.

// Copies are the second copies that this node stores. Implemented by replica.Holder.
type Copies interface {
	Checkpoint(node message.NodeID, store uint64) (dir string, err error)
}

// A backup reads each message of a copy once, so it needs little cache.
const (
	copyCacheBytes = 24 << 20
	copyOpenFiles  = 128
)

// prepareCopies starts a Snapshot call for the copy of each missing member. A copy that is behind is used too, because it
// may be the last one.
func (s *Service) prepareCopies(ctx context.Context, c *cut, members []*state.Member) {
	for _, m := range members {
		r, _ := s.cfg.Meta.Replica(m.ID)
		holder, hasHolder := s.cfg.Meta.Member(r.Holder)
		if !hasHolder || !slices.Contains(c.missing, m.Name) {
			continue
		}
		n, _, err := s.prepareNode(ctx, holder, &clusterpb.SnapshotRequest{Step: clusterpb.SnapshotStep_SNAPSHOT_STEP_PREPARE_COPY, CopyOf: uint64(m.ID)})
		if err != nil {
			s.cfg.Logger.Warn("the backup lacks the messages of a node, because their second copy cannot be read",
				"node", m.Name, "holder", holder.Name, "error", err)
			continue
		}
		n.id, n.replica = m.ID, &r
		c.nodes, c.copied = append(c.nodes, n), append(c.copied, m.Name)
	}
}

// openCopy makes the later steps read a checkpoint of the copy of node.
func (d *snapshotSender) openCopy(node message.NodeID) error {
	cfg := &d.s.cfg
	r, _ := cfg.Meta.Replica(node)
	dir, err := cfg.Copies.Checkpoint(node, r.Store)
	if err != nil {
		return err
	}
	store, err := msgstore.Open(msgstore.Config{
		Dir: dir, FS: cfg.FS, Sync: msgstore.SyncNever, CacheBytes: copyCacheBytes, OpenFiles: copyOpenFiles, MinFreeBytes: -1,
		Logger: cfg.Logger, Metrics: metrics.New(),
	})
	if err != nil {
		return errors.Join(err, cfg.FS.RemoveAll(dir))
	}
	d.close()
	d.store, d.copyDir = store, dir
	return cfg.Upgrade(store, node)
}

// close releases the snapshot, and deletes the checkpoint of a copy.
func (d *snapshotSender) close() {
	d.closeSnapshot()
	if d.copyDir == "" {
		return
	}
	if err := errors.Join(d.store.Close(), d.s.cfg.FS.RemoveAll(d.copyDir)); err != nil {
		d.s.cfg.Logger.Warn("could not delete a temporary copy of a message store; the next start deletes it", "dir", d.copyDir, "error", err)
	}
}

// wasFetched reports whether c reads a copy from which the owner of a session has fetched the queue already. A copy keeps
// such messages, although the client may have completed them since. s may be nil.
func (c *snapshotClient) wasFetched(s *state.Session) bool {
	return c.replica != nil && s != nil && s.HasSource(c.id) && !s.NeedsReplica(*c.replica)
}

// hasEndedQueue reports whether c reads a copy whose queue is that of an earlier session of the same client.
func (c *snapshotClient) hasEndedQueue(s *state.Session) bool {
	return c.replica != nil && s.Owner != c.id && !s.HasSource(c.id)
}
