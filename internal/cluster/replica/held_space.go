package replica

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file decides how much of the holder's disk the replicas may take.

// checkDisk returns an error if the holder's own store has failed, or if less than one part in divisor of its minimum free space
// is left. A replica may use the rest of that space, because deletions reach it in the same way as messages.
func (h *held) checkDisk(divisor int64) error {
	err := h.cfg.Store.Err()
	if !errors.Is(err, msgstore.ErrDiskFull) {
		return err
	}
	if s := h.cfg.Store.MeasureSpace(); s.Free < s.MinFree/divisor {
		return err
	}
	return nil
}

// checkEntries also fails for a full disk on which the replica cannot be compacted, because only a snapshot frees that.
func (h *held) checkEntries() error {
	if db := h.database.Load(); db != nil && db.IsStarved() {
		return h.cfg.Store.Err()
	}
	return h.checkDisk(entriesDivisor)
}

// measureTables returns the size of the replica, or 0 while it is not open. It does not wait for a write.
func (h *held) measureTables() int64 {
	if db := h.database.Load(); db != nil {
		return db.TableBytes()
	}
	return 0
}

// measureFiles is measureTables with the logs, whose space a replacement frees too.
func (h *held) measureFiles() int64 {
	if db := h.database.Load(); db != nil {
		return db.DiskBytes()
	}
	return 0
}

// incomingReader counts the bytes of a snapshot.
type incomingReader struct {
	io.Reader
	held *held
}

func (r incomingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.held.incoming.Add(int64(n))
	r.held.cfg.Store.CountWritten(n)
	return n, err
}

// MeasureDisk describes the disk of this node.
func (h *Holder) MeasureDisk() diskshare.Disk {
	s := h.cfg.Store.MeasureSpace()
	if s.Size == 0 {
		return diskshare.Disk{}
	}
	d := diskshare.Disk{Size: s.Size, Free: s.Free, MinFree: s.MinFree, Stored: h.cfg.Store.Database().TableBytes()}
	var largest, incoming int64
	for _, replica := range h.list() {
		size := replica.measureTables()
		d.Stored += size
		largest = max(largest, size)
		incoming += replica.incoming.Load()
	}
	d.Stored += incoming
	d.Snapshot = max(largest-incoming, 0)
	return d
}

func (s service) MeasureSpace(ctx context.Context, _ *clusterpb.MeasureSpaceRequest) (*clusterpb.MeasureSpaceResponse, error) {
	h, err := s.findCallersReplica(ctx)
	if err != nil {
		return nil, err
	}
	d := s.h.MeasureDisk()
	return &clusterpb.MeasureSpaceResponse{
		Size: d.Size, Free: d.Free, MinFree: d.MinFree, Stored: d.Stored, Snapshot: d.Snapshot,
		ReplicaFiles: h.measureFiles(), ReplicaTables: h.measureTables(),
	}, nil
}

// DiscardReplica requires that the holder follows the caller's log, which shows that the caller's store is not outdated.
func (s service) DiscardReplica(ctx context.Context, req *clusterpb.DiscardReplicaRequest) (*clusterpb.DiscardReplicaResponse, error) {
	h, err := s.findCallersReplica(ctx)
	if err != nil {
		return nil, err
	}
	defer lock(h.control)()
	record, _ := h.cfg.Metadata.Replica(h.node)
	f := h.follower.Load()
	isBehind := record.Behind && record.Log == req.GetLog() && h.cfg.hasCurrentMetadata()
	if f == nil || f.id != req.GetLog() || !isBehind {
		return nil, status.Error(codes.FailedPrecondition, "the node may still need its former copy")
	}
	defer lock(f.turn)()
	defer lock(h.disk)()
	h.cfg.Logger.Warn("deleting the outdated second copy of another node's message store, because the disk has no room for both it and the new one",
		"node", h.cfg.Metadata.NameOf(h.node))
	f.last.Store(0)
	f.deferred.Store(nil)
	h.closeReplica()
	return &clusterpb.DiscardReplicaResponse{}, removeDirectory(h.cfg, replicaPath(h.cfg, h.node))
}
