package replica

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// This file keeps replicas from filling the holder's disk. In its first part, the primary follows the free space of its holder.

const (
	// Entries leave half of the holder's minimum free space. A snapshot that frees space leaves an eighth.
	entriesDivisor, snapshotDivisor = 2, 8
	// measureTimeout is short, because the caller has its own disk to watch too.
	measureTimeout = 250 * time.Millisecond
)

var errNoRoom = errors.New("the disk of the node has too little free space for a new copy")

// lacksRoom reports whether a smaller store might have avoided an error.
func lacksRoom(err error) bool {
	return errors.Is(err, errNoRoom) || errors.Is(err, errHolderDisk)
}

// snapshotPlan says how a snapshot fits on the disk of the holder.
type snapshotPlan int

const (
	// planWait: the snapshot would only fill the disk.
	planWait snapshotPlan = iota
	// planBeside: the former replica stays until the snapshot is complete.
	planBeside
	// planInstead: the former replica has to go first.
	planInstead
)

// replicaSize has the bytes of all files of a replica, and those of its tables alone.
type replicaSize struct{ files, tables int64 }

// planSnapshot gives up the former replica only if much of it is obsolete. The space of its logs is no reason, because they grow again.
func planSnapshot(s msgstore.Space, former replicaSize, size int64) snapshotPlan {
	left := s.Free - size
	switch {
	case s.Size == 0 || left >= s.MinFree:
		return planBeside
	case left+former.files < s.MinFree:
		return planWait
	case left >= s.MinFree/snapshotDivisor:
		return planBeside
	case size <= former.tables/2, s.Free < s.MinFree && size <= former.tables/4*3:
		return planInstead
	}
	return planWait
}

// askForSpace returns nil if the holder does not answer.
func (p *Primary) askForSpace(ctx context.Context, holder message.NodeID, timeout time.Duration) *clusterpb.MeasureSpaceResponse {
	if p.cfg.Store.MeasureSpace().Size == 0 || !p.cfg.Port.IsUp(holder) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := p.cfg.Port.Conn(ctx, holder)
	if err != nil {
		return nil
	}
	resp, _ := clusterpb.NewReplicaServiceClient(conn).MeasureSpace(ctx, &clusterpb.MeasureSpaceRequest{})
	return resp
}

// planForHolder is planSnapshot for a result of askForSpace.
func planForHolder(r *clusterpb.MeasureSpaceResponse, size int64) snapshotPlan {
	space := msgstore.Space{Size: r.GetSize(), Free: r.GetFree(), MinFree: r.GetMinFree()}
	return planSnapshot(space, replicaSize{r.GetReplicaFiles(), r.GetReplicaTables()}, size)
}

// holderDisk is the last answer of a holder.
type holderDisk struct {
	node message.NodeID
	disk diskshare.Disk
}

// MeasureHolder describes the disk with the second copy. While that node is down, its last answer applies, because it has to catch up later.
func (p *Primary) MeasureHolder(ctx context.Context) diskshare.Disk {
	record, _ := p.cfg.Metadata.Replica(p.cfg.Self)
	if record.Holder == 0 {
		return diskshare.Disk{}
	}
	if r := p.askForSpace(ctx, record.Holder, measureTimeout); r != nil {
		if r.GetSize() > 0 {
			p.cfg.Store.SetHolderSpace(r.GetFree())
		}
		p.holderDisk.Store(&holderDisk{record.Holder, diskshare.Disk{
			Size: r.GetSize(), Free: r.GetFree(), MinFree: r.GetMinFree(), Stored: r.GetStored(), Snapshot: r.GetSnapshot(),
		}})
	}
	last := p.holderDisk.Load()
	if last == nil || last.node != record.Holder {
		return diskshare.Disk{}
	}
	disk := last.disk
	if !p.cfg.Port.IsUp(record.Holder) {
		// The holder will need a snapshot of the store as it is now. The answer has the size of the former replica instead,
		// or none if the holder had already closed it.
		disk.Snapshot = p.cfg.Store.Database().TableBytes()
	}
	return disk
}

// findLogLimit keeps the log in memory while the disk is tight.
func (p *Primary) findLogLimit() int64 {
	limit := p.cfg.Host.Settings().MaxLogBytes
	if p.cfg.Store.IsTight() {
		return min(limit, maxMemoryBytes)
	}
	return limit
}

// wouldSnapshotFreeHolder reports whether the holder is full, and the store has shrunk so far that a snapshot would end that. The log
// cannot, because its deletions wait behind the messages for which the holder has no room.
func (s *stream) wouldSnapshotFreeHolder(ctx context.Context) bool {
	r := s.primary.askForSpace(ctx, s.holder, callTimeout)
	return r.GetFree() < r.GetMinFree() && planForHolder(r, s.primary.cfg.Store.Database().TableBytes()) != planWait
}

// prepareHolder returns nil if a checkpoint of some size is worth sending.
func (s *stream) prepareHolder(ctx context.Context, r *clusterpb.MeasureSpaceResponse, dir string, files []*tar.Header, size int64) error {
	switch planForHolder(r, size) {
	case planWait:
		return errNoRoom
	case planInstead:
		return s.discardReplica(ctx, dir, files)
	default:
		return nil
	}
}

// discardReplica first reads the whole checkpoint, because a damaged store would need the former replica for its repair.
func (s *stream) discardReplica(ctx context.Context, dir string, files []*tar.Header) error {
	cfg := &s.primary.cfg
	for _, f := range files {
		err := pebbledb.VerifyFile(cfg.FS, cfg.FS.PathJoin(dir, f.Name))
		cfg.Store.ReportFailure(err)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := cfg.Port.Conn(ctx, s.holder)
	if err == nil {
		_, err = clusterpb.NewReplicaServiceClient(conn).DiscardReplica(ctx, &clusterpb.DiscardReplicaRequest{Log: s.id})
	}
	return err
}

// In the second part, the holder decides how much of its disk the replicas may take.

// checkDisk returns an error if the holder's own store has failed, or if less than one part in divisor of its minimum free space
// is left. A replica may use the rest of that space, because deletions reach it in the same way as messages.
func (r *storedReplica) checkDisk(divisor int64) error {
	err := r.cfg.Store.Err()
	if !errors.Is(err, msgstore.ErrDiskFull) {
		return err
	}
	if s := r.cfg.Store.MeasureSpace(); s.Free < s.MinFree/divisor {
		return err
	}
	return nil
}

// checkEntries also fails for a full disk on which the replica cannot be compacted, because only a snapshot frees that.
func (r *storedReplica) checkEntries() error {
	if db := r.database.Load(); db != nil && db.IsStarved() {
		return r.cfg.Store.Err()
	}
	return r.checkDisk(entriesDivisor)
}

// measureTables returns the size of the replica, or 0 while it is not open. It does not wait for a write.
func (r *storedReplica) measureTables() int64 {
	if db := r.database.Load(); db != nil {
		return db.TableBytes()
	}
	return 0
}

// measureFiles is measureTables with the logs, whose space a replacement frees too.
func (r *storedReplica) measureFiles() int64 {
	if db := r.database.Load(); db != nil {
		return db.DiskBytes()
	}
	return 0
}

// incomingReader counts the bytes of a snapshot.
type incomingReader struct {
	io.Reader
	stored *storedReplica
}

func (r incomingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.stored.incoming.Add(int64(n))
	r.stored.cfg.Store.CountWritten(n)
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
	replica, err := s.findCallersReplica(ctx)
	if err != nil {
		return nil, err
	}
	d := s.h.MeasureDisk()
	return &clusterpb.MeasureSpaceResponse{
		Size: d.Size, Free: d.Free, MinFree: d.MinFree, Stored: d.Stored, Snapshot: d.Snapshot,
		ReplicaFiles: replica.measureFiles(), ReplicaTables: replica.measureTables(),
	}, nil
}

// DiscardReplica requires that the holder follows the caller's log, which shows that the caller's store is not outdated.
func (s service) DiscardReplica(ctx context.Context, req *clusterpb.DiscardReplicaRequest) (*clusterpb.DiscardReplicaResponse, error) {
	replica, err := s.findCallersReplica(ctx)
	if err != nil {
		return nil, err
	}
	defer lock(replica.control)()
	record, _ := replica.cfg.Metadata.Replica(replica.node)
	f := replica.follower.Load()
	isBehind := record.Behind && record.Log == req.GetLog() && replica.cfg.hasCurrentMetadata()
	if f == nil || f.id != req.GetLog() || !isBehind {
		return nil, status.Error(codes.FailedPrecondition, "the node may still need its former copy")
	}
	defer lock(f.turn)()
	defer lock(replica.disk)()
	replica.cfg.Logger.Warn("deleting the outdated second copy of another node's message store, because the disk has no room for both it and the new one",
		"node", replica.cfg.Metadata.NameOf(replica.node))
	f.last.Store(0)
	f.deferred.Store(nil)
	replica.closeReplica()
	return &clusterpb.DiscardReplicaResponse{}, removeDirectory(replica.cfg, replicaPath(replica.cfg, replica.node))
}
