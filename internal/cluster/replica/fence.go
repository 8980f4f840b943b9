package replica

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file decides whether the replica of a node that may go on alone is recent enough to be used.

// fencedSuffix is for the file that names the log at which a replica was fenced.
const fencedSuffix = ".fenced"

// contact says that this process has followed a log since its last stall.
type contact struct{ log, stalls uint64 }

func (h *held) recordContact(log uint64) { h.contact.Store(&contact{log, h.cfg.Stalls.Count()}) }

func (h *held) isInContact(log uint64) bool {
	c := h.contact.Load()
	return c != nil && *c == contact{log, h.cfg.Stalls.Count()}
}

// dropStaleFollower makes the owner call Hold again after a stall. Entries that have waited in a socket meanwhile do not
// show that the owner is still running.
func (h *held) dropStaleFollower() {
	defer lock(h.control)()
	if f, c := h.follower.Load(), h.contact.Load(); f != nil && c != nil && c.log == f.id && !h.isInContact(f.id) {
		h.stopFollower()
	}
}

// Contents describes a replica.
type Contents struct {
	// Store and Log are as in state.Replica.
	Store, Log uint64
	// IsRecent: the replica is sealed, or this node was following the log when it lost contact with the owner. Otherwise the
	// owner may have gone on alone for any length of time.
	IsRecent bool
}

// fence ends the log of a replica for which accept returns true. A replica that is recent then stays so, even if this
// node stalls or restarts. control is held.
func (h *held) fence(accept func(Contents) bool) error {
	store, progress, err := h.describe()
	if err != nil {
		return err
	}
	isFenced := h.isFenced(progress.Log)
	c := Contents{Store: uint64(store), Log: progress.Log, IsRecent: isFenced || h.isInContact(progress.Log) || h.isSealed()}
	if store == 0 || !accept(c) {
		return ErrNoReplica
	}
	if f := h.follower.Load(); f != nil {
		h.endedLog = f.id
	}
	h.fencedLog = progress.Log
	h.stopFollower()
	if c.IsRecent && !isFenced { // without the file, a later process only waits for the owner
		h.reportFailure(writeLogID(h.cfg.FS, h.fencePath(), progress.Log))
	}
	return nil
}

func (h *held) fencePath() string { return replicaPath(h.cfg, h.node) + fencedSuffix }

func (h *held) isFenced(log uint64) bool {
	return log != 0 && readLogID(h.cfg.FS, h.fencePath()) == log
}

// describeFence returns nil if the replica is not fenced, or cannot be read. control is held.
func (h *held) describeFence() *clusterpb.Fence {
	defer lock(h.disk)()
	if h.open() != nil {
		return nil
	}
	if log := h.replica.Progress().Log; log == h.fencedLog || h.isFenced(log) {
		return &clusterpb.Fence{Log: log, Position: uint64(h.replica.Position())}
	}
	return nil
}

// recordFence commits the fence of a member that needs a majority to go alone. Either that member learns of the fence before it
// answers a batch alone, or it has recorded Behind first, and the replica is not used. control is held.
func (h *held) recordFence() error {
	m := h.cfg.Metadata
	record, ok := m.Replica(h.node)
	if !ok || record.MayGoAlone || record.Fenced != 0 || !h.cfg.isMember(h.node) || m.HasLegacyLevel() ||
		h.cfg.Settings().ServesAlone && !m.Status().Quorum {
		return nil
	}
	f := h.describeFence()
	record.Log, record.Fenced = f.GetLog(), f.GetPosition()
	if err := writeLogID(h.cfg.FS, h.fencePath(), record.Log); err != nil { // a later process must not continue the log
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	err := m.FenceReplica(ctx, record)
	if errors.Is(err, state.ErrSuperseded) {
		return ErrNoReplica
	}
	return err
}

// fenceForUse is fence before other nodes continue from the replica. control is held.
func (h *held) fenceForUse(accept func(Contents) bool) error {
	if err := h.fence(accept); err != nil {
		return err
	}
	return h.recordFence()
}

// Fence is Freeze without a checkpoint.
func (h *Holder) Fence(node message.NodeID, accept func(Contents) bool) error {
	replica := h.find(node)
	defer lock(replica.control)()
	return replica.fenceForUse(accept)
}

// watchStalls runs until ctx ends.
func (h *Holder) watchStalls(ctx context.Context) {
	for ctx.Err() == nil {
		stalled := h.cfg.Stalls.Next()
		for _, replica := range h.list() {
			replica.dropStaleFollower()
		}
		select {
		case <-stalled:
		case <-ctx.Done():
		}
	}
}
