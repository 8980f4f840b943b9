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

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// cleanInterval is the time between two searches for replicas that are no longer needed.
const cleanInterval = 5 * time.Second

// Holder keeps the replicas of other nodes. Its methods may be called from any goroutine.
type Holder struct {
	cfg Config

	mu       sync.Mutex // guards the fields below
	held     map[message.NodeID]*held
	isClosed bool
	// calls are the running calls of other nodes, which may start followers.
	calls sync.WaitGroup
}

// NewHolder returns a Holder with the replicas that former processes have left. They are opened when they are needed.
func NewHolder(cfg Config) (*Holder, error) {
	cfg.Logger = slog.New(logging.LimitRepeated(cfg.Logger.Handler()))
	h := &Holder{cfg: cfg, held: map[message.NodeID]*held{}}
	nodes, err := cleanDirectory(&h.cfg)
	if err != nil {
		return nil, fmt.Errorf("could not read the copies of other nodes' message stores in %s: %w", cfg.Dir, err)
	}
	for _, node := range nodes {
		h.held[node] = newHeld(&h.cfg, node)
	}
	return h, nil
}

// use calls fn with the replica of a node, which need not exist yet. It fails after the end of Run.
func (h *Holder) use(node message.NodeID, fn func(*held) error) error {
	h.mu.Lock()
	if h.isClosed {
		h.mu.Unlock()
		return net.ErrClosed
	}
	if h.held[node] == nil {
		h.held[node] = newHeld(&h.cfg, node)
	}
	replica := h.held[node]
	h.calls.Add(1)
	h.mu.Unlock()
	defer h.calls.Done()
	return fn(replica)
}

func (h *Holder) list() []*held {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.held))
}

// Freeze ends the log of a node's replica, and returns a checkpoint of the replica. It returns ErrNoReplica if there is none,
// or if accept returns false.
func (h *Holder) Freeze(node message.NodeID, accept func(Contents) bool) (f Frozen, err error) {
	err = h.use(node, func(replica *held) error {
		f, err = replica.freeze(func() error { return replica.fenceForUse(accept) })
		return err
	})
	return f, err
}

// Checkpoint copies the replica of a node's store to a directory that can be opened as a message store, and that the caller
// deletes. Unlike Freeze, it does not end the log of the replica. It returns ErrNoReplica for the replica of another store.
func (h *Holder) Checkpoint(node message.NodeID, store uint64) (dir string, err error) {
	err = h.use(node, func(r *held) error {
		dir, err = r.checkpointStore(store, "backup")
		return err
	})
	return dir, err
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
	h.calls.Wait()
	for _, replica := range h.list() {
		replica.close()
	}
	wg.Wait()
}

// dispatchConn passes a connection to the follower of the log that it names.
func (h *Holder) dispatchConn(ctx context.Context, c net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	keepOpen := context.AfterFunc(ctx, func() { c.Close() })
	var log [8]byte
	if _, err := io.ReadFull(c, log[:]); err != nil {
		return
	}
	h.mu.Lock()
	replica := h.held[peer.DialerOf(c)]
	h.mu.Unlock()
	if replica == nil {
		return
	}
	if f := replica.follower.Load(); f != nil && f.id == binary.BigEndian.Uint64(log[:]) && keepOpen() {
		f.transport.offer(c)
	}
}

// removeUnused deletes the replicas that the metadata no longer needs.
func (h *Holder) removeUnused() {
	for _, replica := range h.list() {
		isUnused := func() bool { return !replica.isRemoved.Load() && h.isUnused(replica) }
		if !isUnused() {
			continue
		}
		if err := replica.removeIf(isUnused); err != nil {
			h.cfg.Logger.Warn("could not delete an unused copy of another node's message store", "node", h.cfg.nameOf(replica.node), "error", err)
		}
	}
}

// isUnused reports whether a replica may be deleted. A replica of a node that this cluster has never had is from before a
// wipe of the metadata. It stays until the cluster has its store again, because it may be the last copy.
func (h *Holder) isUnused(replica *held) bool {
	if !h.cfg.hasCurrentMetadata() {
		return false
	}
	record, ok := h.cfg.Metadata.Replica(replica.node)
	switch {
	case ok:
		return record.Holder != h.cfg.Self && !record.Behind
	case h.cfg.Metadata.WasMember(replica.node):
		return true
	}
	store, _, err := replica.describe()
	return err == nil && slices.ContainsFunc(h.cfg.Metadata.Replicas(), func(r state.Replica) bool { return r.Store == uint64(store) && !r.Behind })
}

// RegisterGRPC adds the calls of owners to the server of the cluster port.
func (h *Holder) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterReplicaServiceServer(r, service{h: h})
}

type service struct {
	clusterpb.UnsafeReplicaServiceServer
	h *Holder
}

func (s service) DescribeHolder(context.Context, *clusterpb.DescribeHolderRequest) (*clusterpb.DescribeHolderResponse, error) {
	return &clusterpb.DescribeHolderResponse{Zone: s.h.cfg.Zone}, nil
}

// Hold follows only a log that this node's metadata names. Otherwise removeUnused could delete a replica whose record
// this node has not applied yet.
func (s service) Hold(ctx context.Context, req *clusterpb.HoldRequest) (resp *clusterpb.HoldResponse, err error) {
	cfg := &s.h.cfg
	node, err := findCaller(ctx, cfg)
	if err != nil {
		return nil, err
	}
	isRecorded := func() bool {
		r, _ := cfg.Metadata.Replica(node)
		return req.GetLog() == 0 || r.Holder == cfg.Self && r.Log == req.GetLog()
	}
	if !cadence.Await(ctx, commitPoll, isRecorded) {
		return nil, status.Error(codes.Unavailable, "the node has not caught up with the metadata")
	}
	err = s.h.use(node, func(replica *held) error {
		resp, err = replica.hold(req)
		return err
	})
	return resp, err
}

func (s service) useCallersReplica(ctx context.Context, fn func(*held) error) error {
	node, err := findCaller(ctx, &s.h.cfg)
	if err != nil {
		return err
	}
	return s.h.use(node, fn)
}

// findCaller returns the member that has made a call.
func findCaller(ctx context.Context, cfg *Config) (message.NodeID, error) {
	remote, _ := peer.CallerFrom(ctx)
	if !cfg.isMember(remote.Node) {
		return 0, status.Errorf(codes.PermissionDenied, "%s is not a member of this cluster", remote.Name)
	}
	return remote.Node, nil
}
