package standin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A stand-in reads each message once, so it needs little cache.
const (
	cacheBytes = 24 << 20
	openFiles  = 128
)

// unlimited are the options of the queues. The spools have their own limit, and the new owner applies those of the session.
var unlimited = queue.Options{MaxOnline: -1, MaxOffline: -1}

// standIn is the message store of a node that is down, opened from a checkpoint of its replica.
type standIn struct {
	s      *Service
	node   message.NodeID
	id     uint64 // distinguishes it from other stand-ins, whose sequence numbers differ
	frozen replica.Frozen
	store  *msgstore.Store
	queues *queue.Manager
	sender *handover.Sender
	spools spoolReaders
	// redispatching starts the redispatch queues, after the node was removed.
	redispatching sync.Once

	// ctx ends when the node has returned, when the store has failed, or when this node stops.
	ctx   context.Context
	end   context.CancelFunc
	mu    sync.Mutex // orders additions to users and the end of ctx
	users sync.WaitGroup
}

// openStandIn returns a stand-in that the caller has to release.
func openStandIn(s *Service, node message.NodeID, frozen replica.Frozen) (_ *standIn, err error) {
	in := &standIn{s: s, node: node, id: rand.Uint64() | 1, frozen: frozen}
	in.ctx, in.end = context.WithCancel(s.ctx)
	name := node.String()
	if m, ok := s.cfg.Meta.Member(node); ok {
		name = m.Name
	}
	log := s.cfg.Logger.With("node", name)
	if err := in.openQueues(log); err != nil {
		in.close()
		s.cfg.Holder.ReportFailure(node, err)
		return nil, fmt.Errorf("could not open the second copy of the message store of node %s: %w", name, err)
	}
	if frozen.IsIncomplete {
		in.recordLoss(name)
	}
	in.sender = handover.NewSender(handover.Config{
		Self: node, Queues: in.queues, Store: in.store.Lineage().Store,
		Metadata: s.cfg.Meta, NameOf: message.NodeID.String,
	})
	in.users.Add(1)
	s.running.Go(func() {
		select {
		case <-frozen.Ended:
		case <-in.ctx.Done():
		}
		in.close()
	})
	log.Warn("serving the queues of an unreachable node from the second copy of its message store")
	return in, nil
}

// openQueues opens the checkpoint. Its writes are not synced, so the stand-in ends with the first error of the disk.
func (in *standIn) openQueues(log *slog.Logger) (err error) {
	cfg := &in.s.cfg
	in.store, err = msgstore.Open(msgstore.Config{
		Dir: in.frozen.Dir, FS: cfg.FS, Sync: msgstore.SyncNever, CacheBytes: cacheBytes, OpenFiles: openFiles, MinFreeBytes: -1,
		OnFailure: in.onFailure, Logger: log, Metrics: metrics.New(),
	})
	if err != nil {
		return err
	}
	in.queues, err = queue.New(queue.Config{
		Store: in.store, Dedup: cfg.Dedup, Losses: cfg.Losses, Metrics: metrics.New(), Logger: log,
		Redispatch: func(ended message.SessionID, d queue.Delivery, stored bool, done func(error)) {
			d.Previous = nil // it would add to a batch of this node's own store
			cfg.Router.Redispatch(ended, d, stored, done)
		},
	})
	return err
}

func (in *standIn) onFailure(err error) {
	in.s.cfg.Holder.ReportFailure(in.node, err) // first, so that the next stand-in does not get the same damage
	in.end()
}

// recordLoss reports that any queue may have lost messages in a damaged replica.
func (in *standIn) recordLoss(name string) {
	sessions := 0
	for range in.queues.Each {
		sessions++
	}
	in.s.cfg.Losses.AddDisk(name, max(sessions, 1))
}

// acquire reports whether the stand-in can be used. If so, it stays open until release.
func (in *standIn) acquire() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.hasEnded() {
		return false
	}
	in.users.Add(1)
	return true
}

func (in *standIn) release() { in.users.Done() }

func (in *standIn) hasEnded() bool {
	select {
	case <-in.frozen.Ended:
		return true
	default:
		return in.ctx.Err() != nil
	}
}

func (in *standIn) close() {
	in.mu.Lock()
	in.end()
	in.mu.Unlock()
	in.users.Wait()
	if in.queues != nil {
		in.queues.Close()
	}
	var err error
	if in.store != nil {
		err = in.store.Close()
	}
	if err = errors.Join(err, in.s.cfg.FS.RemoveAll(in.frozen.Dir)); err != nil {
		in.s.cfg.Logger.Warn("could not delete a temporary copy of a message store; the next start deletes it", "dir", in.frozen.Dir, "error", err)
	}
}

// handOver returns the next part of a queue, with the description of all that has been handed over if that part is empty.
func (in *standIn) handOver(ctx context.Context, owner message.NodeID, req *clusterpb.PullRequest) (*clusterpb.PullCopyResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(in.ctx, cancel)()
	if s, ok := in.s.cfg.Meta.Session(handover.SessionOf(req)); ok && req.GetConfirmed() == 0 {
		in.readSpools(ctx, handover.OwnedUntil(s, in.node))
	}
	spools := in.spools.listRead() // before the queue is read, so that the queue has all their frames
	part, err := in.sender.HandOverCopy(ctx, owner, req)
	if in.hasEnded() || in.store.Err() != nil {
		return nil, status.Error(codes.Aborted, "the node has returned, or the second copy of its messages has failed")
	}
	return &clusterpb.PullCopyResponse{Part: part, StandIn: in.id, Position: uint64(in.frozen.Position), Spools: spools}, err
}
