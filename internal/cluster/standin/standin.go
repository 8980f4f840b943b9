package standin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A stand-in reads each message once, so it needs little cache.
const (
	cacheBytes = 24 << 20
	openFiles  = 128
)

// standIn is the message store of a node that is down, opened from a checkpoint of its replica.
//
// It has a transaction lock of its own. Code inside one of its transactions may take the lock of this node, as OnUndelivered does, but
// never the other way round.
type standIn struct {
	queue.Standalone // its queues have no clients, so they ask only WasFetched

	s *Service
	// node is the node that is down.
	node message.NodeID
	// frozen describes the checkpoint. Its channel Ended is closed when the takeover is over.
	frozen replica.Frozen
	// store is the open checkpoint. The following four fields work on it as their counterparts do on a node's own store.
	store    *msgstore.Store
	queues   *queue.Manager
	sender   *handover.Sender
	txns     *txn.Manager
	outboxes *outbox.Manager
	// isRemoved says that the node was removed from the cluster and will not return. The stand-in then finishes all its work and counts its
	// losses. It never changes: after a removal, Service.find replaces the stand-in.
	isRemoved bool
	// isDispatching says that the groups of this node have adopted the node's segments. A stand-in that was opened only to read a queue has
	// not done that. It never becomes false again.
	isDispatching atomic.Bool
	// isTrusted says that the node has done nothing that the replica lacks, or that an operator accepts the risk. While it is false, the node
	// may be dispatching its jobs behind a network cut, so the stand-in hands out only those of QoS 1, which may repeat.
	isTrusted atomic.Bool
	// closed is closed when the stand-in has ended and its checkpoint has been deleted.
	closed chan struct{}

	// ctx ends when the node has returned, when the store has failed, or when this node stops.
	ctx context.Context
	end context.CancelFunc
	// mu makes sure that acquire adds no user after close has begun to wait for them.
	mu sync.Mutex
	// users counts the callers between acquire and release, and the goroutine that sends the outboxes.
	users sync.WaitGroup
}

// openStandIn returns a stand-in that the caller has to release.
func openStandIn(s *Service, node message.NodeID, frozen replica.Frozen, isRemoved bool) (_ *standIn, err error) {
	in := &standIn{s: s, node: node, frozen: frozen, isRemoved: isRemoved, closed: make(chan struct{})}
	in.isTrusted.Store(isRemoved || frozen.Basis == protocol.BasisCurrent)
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
		Self: node, Queues: in.queues, Txns: in.txns, Outboxes: in.outboxes, Metadata: s.cfg.Meta, Ending: new(handover.EndingSessions),
	})
	s.open.Store(in, nil)
	in.outboxes.SetGroups(in)
	// The checkpoint is new, so its outboxes still have the jobs that an earlier stand-in has returned to their groups.
	taken := s.cfg.Groups.ListTaken(node)
	in.txns.Do(func(tx *txn.Tx) { taken.DeleteFrom(tx, in.outboxes) })
	if !in.isTrusted.Load() {
		in.outboxes.HoldSelected(func(job *message.Message) bool { return !group.MayRepeat(job) })
	}
	in.users.Go(func() { in.outboxes.Run(in.ctx) })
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

func (s *Service) openCheckpoint(dir string, onFailure func(error), log *slog.Logger) (*msgstore.Store, error) {
	return msgstore.Open(msgstore.Config{
		Dir: dir, FS: s.cfg.FS, Sync: msgstore.SyncNever, CacheBytes: cacheBytes, OpenFiles: openFiles, MinFreeBytes: -1,
		OnFailure: onFailure, Logger: log, Metrics: metrics.New(),
	})
}

// openQueues opens the checkpoint. Its writes are not synced, so the stand-in ends with the first error of the disk.
func (in *standIn) openQueues(log *slog.Logger) (err error) {
	cfg := &in.s.cfg
	in.store, err = in.s.openCheckpoint(in.frozen.Dir, in.onFailure, log)
	if err == nil {
		err = cfg.Upgrade(in.store, in.node)
	}
	if err != nil {
		return err
	}
	in.txns = txn.NewWithClock(in.store, cfg.Clock)
	in.queues, err = queue.New(queue.Config{Store: in.store, Txns: in.txns, Failover: in, Losses: cfg.Losses, Metrics: metrics.New(), Logger: log})
	if err != nil {
		return err
	}
	boxes := outbox.Config{Txns: in.txns, Store: in.store, Network: cfg.Network, Budget: cfg.Budget, Metrics: metrics.New(), Logger: log}
	if in.isRemoved {
		boxes.Losses = cfg.Losses
		in.queues.SetGroups(heirs{cfg.Groups, cfg.Txns})
	}
	in.outboxes, err = outbox.New(boxes)
	cfg.Txns.Observe(in.txns.Observe(0))
	return err
}

// WasFetched implements queue.Failover.
func (in *standIn) WasFetched(job ticket.ID) bool {
	r, _ := in.s.cfg.Meta.Replica(in.node)
	return r.FetchedJobs.Has(job)
}

// OnUndelivered implements outbox.Groups. It is called for a job in the node's outboxes whose member has ended, and moves that job to the
// groups of this node.
//
// Unless the node was removed, two kinds of job are left to it. One is a bound job, which no other member may get anyway. The other is
// any job once the node has a link again, because the node may already have asked which jobs were taken. Such a job disappears only from
// the checkpoint, and the node still has it in its own store.
func (in *standIn) OnUndelivered(_ *txn.Tx, from outbox.Target, job *msgstore.Stored, _ bool) {
	in.s.cfg.Txns.Do(func(tx *txn.Tx) {
		if in.isRemoved || !group.IsBound(job) && in.s.isAbsent(in.node) {
			in.s.cfg.Groups.TakeUndelivered(tx, in.node, from, job)
		}
	})
}

// IsMisdirected implements outbox.Groups. The node may have offered any job in its outboxes before it failed, so the member may have that
// job already. Only the member's queue can recognize the repeat. The job is therefore sent to wherever that queue is now, and never
// returns to its group because the member has moved.
func (*standIn) IsMisdirected(*msgstore.Stored, message.NodeID) bool { return false }

// OnJobUnderway implements outbox.Groups. It does nothing, because the topic indexes do not track the single jobs of a stand-in. A group
// with the policy by_topic instead waits until FindInheritedJobs finds none of its jobs.
func (*standIn) OnJobUnderway(*msgstore.Stored, message.NodeID) {}

// OnJobLeft implements outbox.Groups. It does nothing, for the same reason as OnJobUnderway.
func (*standIn) OnJobLeft(*txn.Tx, *msgstore.Stored, message.NodeID, bool) {}

// dispatchJobs adds the waiting jobs of the node to the partitions of this one. Further calls do nothing.
func (in *standIn) dispatchJobs() error {
	if in.isDispatching.Load() {
		return nil
	}
	return in.adoptReplica(func() bool { return !in.isDispatching.Swap(true) })
}

// adoptReplica has the groups adopt the segments, if the node is still absent and isDue agrees. Both are checked inside the transaction
// that adopts them, so a node that returns at that moment cannot get its report first.
func (in *standIn) adoptReplica(isDue func() bool) error {
	return in.s.cfg.Groups.AdoptReplica(in.node, in.store, in.isTrusted.Load, func() bool {
		isGone := in.isRemoved || in.s.isAbsent(in.node)
		return isGone && isDue()
	})
}

// trust hands out the jobs of QoS 0 and 2 that the stand-in has left to its node so far. If the segments are adopted already, it adopts
// them again, so that the groups read the jobs that they have skipped.
func (in *standIn) trust() error {
	in.isTrusted.Store(true)
	in.outboxes.ReleaseJobs()
	err := in.adoptReplica(in.isDispatching.Load)
	if err != nil {
		in.isTrusted.Store(false)
	}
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

// close ends the stand-in, waits for its users, and deletes the checkpoint. It also handles a stand-in that could not be opened
// completely.
func (in *standIn) close() {
	in.mu.Lock()
	in.end()
	in.mu.Unlock()
	in.users.Wait()
	defer close(in.closed)
	in.s.open.Delete(in)
	in.s.cfg.Groups.DropReplica(in.node)
	if in.outboxes != nil {
		in.outboxes.LeaveBudget()
	}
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

// whileOpen returns a context that also ends with the stand-in.
func (in *standIn) whileOpen(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(in.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (in *standIn) readQueue(ctx context.Context, owner message.NodeID, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	ctx, cancel := in.whileOpen(ctx)
	defer cancel()
	isTheirs, err := in.sender.CheckClaim(ctx, owner, req.GetClaim())
	if err != nil {
		return nil, err
	}
	resp, err := in.sender.ReadQueue(ctx, req, isTheirs)
	if in.hasEnded() || in.store.Err() != nil {
		return nil, status.Error(codes.Aborted, "the node has returned, or the second copy of its messages has failed")
	}
	return resp, err
}
