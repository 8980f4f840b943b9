package replica

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// A node that was removed while it was down may start and join again. The cluster has continued from its replica, so it has to match
// its store with that replica like any other node that returns. The holder therefore still reports the takeover to it, and keeps the
// takeover and the tail in a file when it deletes the replica.

const (
	// lastSuffix is for that file, which has a clusterpb.LastWrites.
	lastSuffix = ".last"
	// lastRetention is how long the file is kept for a node that does not return.
	lastRetention = 30 * 24 * time.Hour
)

func (h *held) lastPath() string { return replicaPath(h.cfg, h.node) + lastSuffix }

// findRemovedCaller returns the replica of a former member that has made a call, and nil for any other caller.
func (s service) findRemovedCaller(ctx context.Context) *held {
	remote, _ := peer.CallerFrom(ctx)
	if m := s.h.cfg.Metadata; m.IsMember(remote.Node) || !m.WasMember(remote.Node) {
		return nil
	}
	return s.h.find(remote.Node)
}

// findReadableReplica is findCallersReplica for the calls that a former member may make too.
func (s service) findReadableReplica(ctx context.Context) (*held, error) {
	if h := s.findRemovedCaller(ctx); h != nil {
		return h, nil
	}
	return s.findCallersReplica(ctx)
}

// takeOverRemoved takes over the replica of a removed node, unless that has happened already. It returns the takeover, or nil if
// the replica was not usable.
func (h *Holder) takeOverRemoved(replica *held) (*clusterpb.Fence, error) {
	// The replica is about to be used in any case. The call fails if that is over, and ends the log even if the disk is full.
	_, _ = h.TakeOver(TakeoverRequest{Node: replica.node})
	defer lock(replica.disk)()
	switch view, err := replica.readView(); view.Replica.Condition {
	case protocol.Unreadable:
		return nil, err
	case protocol.Intact:
		return takeoverToPB(replica.state.InForce(view)), nil
	default:
		last, err := replica.loadLastWrites()
		return last.GetFence(), err
	}
}

// keepLastWrites precedes the deletion of a replica. disk is held.
func (h *held) keepLastWrites() error {
	if h.cfg.Metadata.IsMember(h.node) {
		return nil
	}
	view, _ := h.readView() // the condition shows an error
	fence := takeoverToPB(h.state.InForce(view))
	if view.Replica.Condition != protocol.Intact || fence == nil {
		return nil
	}
	tail, err := h.replica.ReadTail()
	if err != nil {
		return err
	}
	content, err := proto.Marshal(&clusterpb.LastWrites{Fence: fence, Tail: tail})
	if err != nil {
		return err
	}
	h.hasLastWrites.Store(true)
	return atomicfile.Replace(h.cfg.FS, h.lastPath(), content)
}

// loadLastWrites returns an empty message if there is no file.
func (h *held) loadLastWrites() (*clusterpb.LastWrites, error) {
	last := &clusterpb.LastWrites{}
	content, err := atomicfile.Read(h.cfg.FS, h.lastPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return last, proto.Unmarshal(content, last)
}

// expireLastWrites deletes the file when its node is a member again, or after lastRetention.
func (h *held) expireLastWrites() {
	if !h.hasLastWrites.Load() || !h.cfg.hasCurrentMetadata() {
		return
	}
	info, err := h.cfg.FS.Stat(h.lastPath())
	if errors.Is(err, fs.ErrNotExist) {
		h.hasLastWrites.Store(false)
	}
	if err != nil {
		return
	}
	if h.cfg.Metadata.IsMember(h.node) || time.Since(info.ModTime()) > lastRetention {
		_ = h.cfg.FS.Remove(h.lastPath()) // the next call tries again
	}
}
