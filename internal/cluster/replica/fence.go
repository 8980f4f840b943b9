package replica

import (
	"context"
	"encoding/binary"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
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
	} else if h.endedLog == 0 {
		h.endedLog = progress.Log
	}
	h.stopFollower()
	if c.IsRecent && !isFenced { // without the file, a later process only waits for the owner
		h.reportFailure(atomicfile.Replace(h.cfg.FS, h.fencePath(), binary.BigEndian.AppendUint64(nil, progress.Log)))
	}
	return nil
}

func (h *held) fencePath() string { return replicaPath(h.cfg, h.node) + fencedSuffix }

func (h *held) isFenced(log uint64) bool {
	f, err := h.cfg.FS.Open(h.fencePath())
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	var fenced uint64
	return binary.Read(f, binary.BigEndian, &fenced) == nil && fenced == log
}

// Fence is Freeze without a checkpoint.
func (h *Holder) Fence(node message.NodeID, accept func(Contents) bool) error {
	return h.use(node, func(replica *held) error {
		defer lock(replica.control)()
		return replica.fence(accept)
	})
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
