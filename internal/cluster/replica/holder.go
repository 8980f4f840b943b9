package replica

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// cleanInterval is the time between two searches for replicas that are no longer needed.
const cleanInterval = 5 * time.Second

// Holder keeps the replicas of other nodes. Its methods may be called from any goroutine.
type Holder struct {
	cfg Config

	mu       sync.Mutex // guards the fields below
	replicas map[message.NodeID]*storedReplica
	isClosed bool
}

// NewHolder returns a Holder with the replicas that former processes have left. They are opened when they are needed.
func NewHolder(cfg Config) (*Holder, error) {
	cfg.Logger = slog.New(logging.LimitRepeated(cfg.Logger.Handler()))
	h := &Holder{cfg: cfg, replicas: map[message.NodeID]*storedReplica{}}
	nodes, err := cleanDirectory(&h.cfg)
	if err != nil {
		return nil, fmt.Errorf("could not read the copies of other nodes' message stores in %s: %w", cfg.Dir, err)
	}
	for _, node := range nodes {
		replica := h.find(node)
		replica.hasLastWrites.Store(atomicfile.Exists(cfg.FS, replica.lastPath()))
	}
	return h, nil
}

// find returns the replica of a node, which need not exist yet. After the end of Run it cannot be opened.
func (h *Holder) find(node message.NodeID) *storedReplica {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.replicas[node] == nil {
		h.replicas[node] = &storedReplica{
			cfg: &h.cfg, node: node, control: semaphore.NewWeighted(1), disk: semaphore.NewWeighted(1), isClosed: h.isClosed,
		}
	}
	return h.replicas[node]
}

func (h *Holder) list() []*storedReplica {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.replicas))
}

// Checkpoint copies the replica of a node's store to a directory that can be opened as a message store, and that the caller
// deletes. It needs no takeover, so no message may be delivered from it. It returns ErrNoReplica for the replica of another store.
func (h *Holder) Checkpoint(node message.NodeID, store uint64) (dir string, err error) {
	return h.find(node).checkpointStore(store, "backup")
}

// Run follows the logs of other nodes until ctx ends, and then closes the replicas.
func (h *Holder) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { h.watchStalls(ctx) })
	listener := h.cfg.Port.ListenReplicas()
	wg.Go(func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			wg.Go(func() { h.dispatchConn(ctx, c) })
		}
	})
	for cadence.Sleep(ctx, cleanInterval) {
		h.removeUnused()
	}
	listener.Close()
	h.mu.Lock()
	h.isClosed = true
	h.mu.Unlock()
	for _, replica := range h.list() {
		replica.close()
	}
	wg.Wait()
}

// watchStalls runs until ctx ends.
func (h *Holder) watchStalls(ctx context.Context) {
	for ctx.Err() == nil {
		stalled := h.cfg.Stalls.Next()
		for _, replica := range h.list() {
			unlock := lock(replica.control)
			replica.notify(protocol.Stalled{})
			unlock()
		}
		select {
		case <-stalled:
		case <-ctx.Done():
		}
	}
}

// dispatchConn has the follower of the log that a connection names serve it.
func (h *Holder) dispatchConn(ctx context.Context, c net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	keepOpen := context.AfterFunc(ctx, func() { c.Close() })
	var log [8]byte
	if _, err := io.ReadFull(c, log[:]); err != nil {
		return
	}
	if f := h.find(peer.DialerOf(c)).follower.Load(); f != nil && f.id == binary.BigEndian.Uint64(log[:]) && keepOpen() {
		f.serve(c)
	}
}

// removeUnused deletes the replicas that the metadata no longer needs.
func (h *Holder) removeUnused() {
	for _, replica := range h.list() {
		replica.expireLastWrites()
		isUnused := func() bool { return !replica.isRemoved.Load() && h.isUnused(replica) }
		if !isUnused() {
			continue
		}
		if err := replica.removeIf(isUnused); err != nil {
			h.cfg.Logger.Warn("could not delete an unused copy of another node's message store", "node", h.cfg.Metadata.NameOf(replica.node), "error", err)
		}
	}
}

// isUnused reports whether a replica may be deleted. A replica of a node that this cluster has never had is from before a
// wipe of the metadata. It stays until the cluster has its store again, because it may be the last copy.
func (h *Holder) isUnused(replica *storedReplica) bool {
	if !h.cfg.hasCurrentMetadata() {
		return false
	}
	record, ok := h.cfg.Metadata.Replica(replica.node)
	switch {
	case ok:
		return record.Holder != h.cfg.Self && record.NextHolder != h.cfg.Self && !record.Behind
	case h.cfg.Metadata.WasMember(replica.node):
		return true
	}
	store, _, err := replica.describe()
	return err == nil && slices.ContainsFunc(h.cfg.Metadata.Replicas(), func(r state.Replica) bool { return r.Store == uint64(store) && !r.Behind })
}

// RegisterGRPC adds the calls of primaries to the server of the cluster port.
func (h *Holder) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterReplicaServiceServer(r, service{h: h})
}

type service struct {
	clusterpb.UnsafeReplicaServiceServer
	h *Holder
}

func (s service) DescribeHolder(ctx context.Context, req *clusterpb.DescribeHolderRequest) (*clusterpb.DescribeHolderResponse, error) {
	if err := s.h.cfg.Metadata.WaitApplied(ctx, req.GetApplied()); err != nil {
		return nil, status.Error(codes.Unavailable, "the node has not caught up with the metadata")
	}
	return &clusterpb.DescribeHolderResponse{Zone: s.h.cfg.Zone}, nil
}

// Hold follows only a log that this node's metadata names. Otherwise removeUnused could delete a replica whose record
// this node has not applied yet.
func (s service) Hold(ctx context.Context, req *clusterpb.HoldRequest) (*clusterpb.HoldResponse, error) {
	if req.GetFormerNode() != 0 {
		fence, err := s.h.takeOverFormer(message.NodeID(req.GetFormerNode()))
		return &clusterpb.HoldResponse{Fence: fence}, err
	}
	if replica := s.findRemovedCaller(ctx); replica != nil && req.GetLog() == 0 {
		fence, err := s.h.takeOverRemoved(replica)
		return &clusterpb.HoldResponse{Fence: fence}, err
	}
	replica, err := s.findCallersReplica(ctx)
	if err != nil {
		return nil, err
	}
	if req.GetLog() != 0 && !replica.awaitRecord(ctx, req.GetLog(), req.GetAlone()) {
		return nil, status.Error(codes.Unavailable, "the node has not caught up with the metadata")
	}
	defer lock(replica.control)()
	answer, err := replica.handle(protocol.HoldRequested{
		Store: msgstore.StoreID(req.GetStore()), Copied: msgstore.Position(req.GetCopied()), Log: req.GetLog(),
		After: msgstore.Position(req.GetSeal()), FirstPosition: msgstore.Position(req.GetFirstPosition()), SentLog: req.GetSentLog(),
		CheckedLog: req.GetCheckedLog(),
	})
	if err != nil {
		return nil, err
	}
	// A starting store that was in step may lack the last commits, even if nobody has used the replica.
	if req.GetInStepAt() != 0 && answer.Required == 0 && answer.Takeover.Log == 0 {
		answer.Takeover = replica.offerTail(msgstore.Position(req.GetInStepAt()))
	}
	return &clusterpb.HoldResponse{Required: uint64(answer.Required), LogEnded: answer.HasLogEnded, Fence: takeoverToPB(answer.Takeover)}, nil
}

// awaitRecord reports whether the metadata of this node names it as the holder or next holder of a log before ctx ends. If the
// primary has gone alone without a majority, the record also has to say Behind. A replica counts as recent as soon as it follows the log,
// so it would otherwise be trusted if the primary crashed before it has caught up.
func (r *storedReplica) awaitRecord(ctx context.Context, log uint64, isAlone bool) bool {
	return r.cfg.Metadata.Changes().Await(ctx, func() bool {
		record, _ := r.cfg.Metadata.Replica(r.node)
		isTrustedWrongly := isAlone && !record.Behind
		isHolder := record.Holder == r.cfg.Self && record.Log == log && !isTrustedWrongly
		isNextHolder := record.NextHolder == r.cfg.Self && record.NextHolderLog == log
		return isHolder || isNextHolder
	})
}

// LeaveLog returns the takeover of the caller's replica. A replica without one is no longer recent.
func (s service) LeaveLog(ctx context.Context, req *clusterpb.LeaveLogRequest) (*clusterpb.LeaveLogResponse, error) {
	if replica := s.findRemovedCaller(ctx); replica != nil {
		fence, err := s.h.takeOverRemoved(replica)
		return &clusterpb.LeaveLogResponse{Fence: fence}, err
	}
	replica, err := s.findCallersReplica(ctx)
	if err != nil {
		return nil, err
	}
	defer lock(replica.control)()
	answer, err := replica.handle(protocol.LeaveRequested{Log: req.GetLog()})
	return &clusterpb.LeaveLogResponse{Fence: takeoverToPB(answer.Takeover)}, err
}

// findCallersReplica returns the replica of the member that has made a call.
func (s service) findCallersReplica(ctx context.Context) (*storedReplica, error) {
	remote, _ := peer.CallerFrom(ctx)
	if !s.h.cfg.Metadata.IsMember(remote.Node) {
		return nil, status.Errorf(codes.PermissionDenied, "%s is not a member of this cluster", remote.Name)
	}
	return s.h.find(remote.Node), nil
}
